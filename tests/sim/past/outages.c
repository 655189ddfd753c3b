/* Power cuts of all nodes with appendfsync everysec or no, while clients write to several shards.
 * Any of the last writes may be lost, but only as a whole (L13): each transaction increments both
 * counters of a pair, so every reply must show two equal numbers. In the end all nodes have the
 * same rows.
 */
#include "../node/cluster.h"
#include "../node/op.h"
#include "../node/talk.h"
#include "scenarios.h"

enum { MILLION = 1000000, TALKS = 4, PAIRS = 6, OUTAGES = 8, CHECKS_MAX = 20 };

struct outages {
    struct scenario scenario;
    struct cluster *cluster;
    struct talk talks[TALKS];
    bool writes;
    unsigned next_pair; /* All pairs before it were read in the end. */
    uint64_t checks, checks_before_outage;
};

static void append_request(struct prng *prng, struct buf *out)
{
    unsigned pair = (unsigned)prng_below(prng, PAIRS);
    if (prng_chance(prng, MILLION / 4))
        buf_printf(out, "INCR single%u\r\n", pair);
    else
        buf_printf(out, "MULTI\r\nINCR left%u\r\nINCR right%u\r\nEXEC\r\n", pair, pair);
}

/* Returns false for all replies but those of EXEC and MGET. */
static bool check_pair(struct outages *outages, struct bytes reply)
{
    if (!reply_starts(reply, "*2\r\n"))
        return false;
    struct bytes both = bytes_of(reply.data + 4, reply.size - 4);
    size_t half = both.size / 2;
    if (!bytes_equal(bytes_of(both.data, half), bytes_of(both.data + half, both.size - half)))
        cluster_violation(outages->cluster, "L13: half of a transaction has remained: %.*s",
                          (int)reply.size, (const char *)reply.data);
    outages->checks++;
    return true;
}

static void step_writer(struct outages *outages, struct talk *talk)
{
    struct cluster *cluster = outages->cluster;
    struct bytes reply;
    if (talk->client == NULL && !talk_connect(talk, cluster, &cluster->prng, 0))
        return;
    if (talk->unsent.size == 0 && prng_chance(&cluster->prng, MILLION / 8))
        append_request(&cluster->prng, &talk->unsent);
    talk_send(talk);
    while (talk_next_reply(talk, &reply))
        (void)check_pair(outages, reply);
}

static void step_reader(struct outages *outages, struct talk *talk)
{
    struct bytes reply;
    if (talk->client == NULL) {
        if (!talk_connect(talk, outages->cluster, &outages->cluster->prng, 0))
            return;
        buf_printf(&talk->unsent, "MGET left%u right%u\r\n", outages->next_pair,
                   outages->next_pair);
    }
    talk_send(talk);
    if (!talk_next_reply(talk, &reply))
        return;
    outages->next_pair += check_pair(outages, reply);
    talk_hang_up(talk);
}

static void step(struct scenario *scenario)
{
    struct outages *outages = CONTAINER_OF(scenario, struct outages, scenario);
    if (outages->writes)
        step_writer(outages, &outages->talks[prng_below(&outages->cluster->prng, TALKS)]);
    else if (outages->next_pair < PAIRS)
        step_reader(outages, &outages->talks[0]);
}

static void hang_up(struct scenario *scenario, int node)
{
    struct outages *outages = CONTAINER_OF(scenario, struct outages, scenario);
    for (int i = 0; i < TALKS; i++) {
        if (outages->talks[i].origin == node)
            talk_hang_up(&outages->talks[i]);
    }
}

static void restart_without_syncs(struct cluster *cluster)
{
    for (int at = 0; at < cluster->node_count; at++) {
        struct world *world = &cluster->nodes[at].world;
        cluster_stop(cluster, at);
        world->options.lose_rows = 0;
        world->options.appendfsync = world->config.appendfsync =
            prng_chance(&cluster->prng, MILLION / 2) ? CONFIG_FSYNC_EVERYSEC : CONFIG_FSYNC_NO;
        world->config.maxdata = 0;
        world->config.maxmemory_policy = CONFIG_POLICY_NOEVICTION;
        world->config.flush_age_ms = prng_chance(&cluster->prng, MILLION / 3) ? 1 : 60000;
    }
}

/* One node returns late, so that the others may elect leaders without its entries. */
static void cut_power(struct cluster *cluster)
{
    for (int at = 0; at < cluster->node_count; at++)
        cluster_stop(cluster, at);
    int late = (int)prng_below(&cluster->prng, (uint64_t)cluster->node_count);
    cluster->nodes[late].start_at_us += prng_below(&cluster->prng, 2000000);
    cluster_trace(cluster, "fault: a power cut of all nodes; node %d returns late", late + 1);
}

static const struct outages *outages_of(const struct cluster *cluster)
{
    return CONTAINER_OF(cluster->scenario, struct outages, scenario);
}

static bool is_outage_due(const struct cluster *cluster)
{
    return outages_of(cluster)->checks >= outages_of(cluster)->checks_before_outage;
}

static bool has_read_all_pairs(const struct cluster *cluster)
{
    return outages_of(cluster)->next_pair == PAIRS;
}

void outages_run(uint64_t seed, bool is_traced)
{
    struct outages outages = {.scenario = {.step = step, .hang_up = hang_up}, .writes = true};
    struct cluster *cluster = outages.cluster =
        cluster_new(seed, is_traced, MODE_TRANSACTIONS, &outages.scenario);
    cluster->loses_writes = true;
    cluster_calm(cluster);
    cluster->options.step_us_max = 10000;
    restart_without_syncs(cluster);
    for (int i = 0; i < OUTAGES; i++) {
        outages.checks_before_outage = outages.checks + prng_between(&cluster->prng, 1, CHECKS_MAX);
        cluster_wait_for(cluster, is_outage_due, "to commit transactions");
        cut_power(cluster);
    }
    outages.writes = false;
    cluster_wait_for(cluster, has_read_all_pairs, "to serve all pairs");
    cluster_check_agreement(cluster);
    cluster_trace(cluster, "done: %llu pairs were equal", (unsigned long long)outages.checks);
    cluster_free(cluster);
}

/* Nodes start from older copies of their data directories (raft/core/DIVERGENCE.md).
 *
 * In the first part, one node at a time goes back, under all other faults, but only when all other
 * nodes have what it forgets. Nothing may be lost then, so all checks of a cluster apply.
 *
 * In the second part, any nodes go back at once, and the others are away for some time. Writes are
 * lost, and terms are used twice. The checks:
 *
 *   - No node fails, and all have the same rows in the end.
 *   - A replica that has diverged serves no reads.
 *   - A write that all nodes that went back have applied is newer than the data of the others. No
 *     later read misses it, at any node.
 *   - The transfers between accounts are whole, or a node has reported that they are not. */
#include "../node/cluster.h"
#include "../node/op.h"
#include "../node/talk.h"
#include "node/internal.h"
#include "raft/group/internal.h"
#include "scenarios.h"
#include "exec/exec.h"

enum {
    MILLION = 1000000,
    COPY_PER_MILLION = 20000,
    RETURN_PER_MILLION = 10000,
    WAIT_US_MAX = 5000000, /* for the others to store what a stopped node will forget */
    IMAGE_AGE_US = 20000000,
    TALKS = 4,
    KEYS = 8,
};

#define WRITE_NEW_KEYS "MSET new0 1 new1 1 new2 1 new3 1 new4 1 new5 1 new6 1 new7 1\r\n"

#define READ_BALANCE                                                                               \
    "EVAL \"local sum = 0 for i = 0, 7 do "                                                        \
    "sum = sum + (redis.call('GET', 'account' .. i) or 0) end return sum\" 0\r\n"

struct copies {
    struct scenario scenario;
    struct cluster *cluster;
    bool has_copy[CLUSTER_NODES_MAX];
    struct {
        int node; /* stopped, and will start from its copy; -1: none */
        uint64_t until_us;
        struct shard_status shards[CLUSTER_SHARDS_MAX]; /* when it was stopped */
    } victim;

    bool writes;
    struct talk writers[TALKS], readers[TALKS];
    bool has_new_keys; /* Each key new0, new1, ... has the value 1. */
    bool has_report;   /* of a partial transaction */
    uint64_t returns, divergences, reads;
};

static struct copies *copies_of(const struct cluster *cluster)
{
    return CONTAINER_OF(cluster->scenario, struct copies, scenario);
}

static struct shard *shard_of(const struct cluster *cluster, int at, uint32_t id)
{
    return node_shard(cluster->nodes[at].world.node, id);
}

/* A copy without entries would count as an empty disk in cluster_check_inheritance. */
static void take_copy(struct copies *copies, int at)
{
    struct cluster *cluster = copies->cluster;
    for (uint32_t id = 0; id < cluster->shards; id++) {
        if (!cluster->nodes[at].is_running ||
            raft_stored_index(shard_of(cluster, at, id)->raft) == 0)
            return;
    }
    world_shelve_copy(&cluster->nodes[at].world);
    copies->has_copy[at] = true;
    cluster_trace(cluster, "the directory of node %d is copied", at + 1);
}

static void return_to_copy(struct copies *copies, int at)
{
    struct cluster *cluster = copies->cluster;
    cluster_stop(cluster, at);
    world_swap_disks(&cluster->nodes[at].world);
    cluster_forget_disk(cluster, at);
    copies->has_copy[at] = false;
    copies->returns++;
    cluster_trace(cluster, "fault: node %d gets an older copy of its directory", at + 1);
}

/* ---- one node goes back ---- */

static void stop_victim(struct copies *copies, int at)
{
    struct cluster *cluster = copies->cluster;
    copies->victim.node = at;
    copies->victim.until_us = cluster->now_us + WAIT_US_MAX;
    for (uint32_t id = 0; id < cluster->shards; id++)
        copies->victim.shards[id] = shard_status(shard_of(cluster, at, id));
    cluster_stop(cluster, at);
    cluster->nodes[at].start_at_us = UINT64_MAX;
}

/* Returns whether the node has stored a committed entry that no vote and no entry of the victim can
 * follow. */
static bool has_passed_victim(const struct copies *copies, int at, uint32_t id)
{
    const struct shard_status *victim = &copies->victim.shards[id];
    const struct shard *shard = shard_of(copies->cluster, at, id);
    uint64_t index = shard_applied_index(shard);
    if (raft_stored_index(shard->raft) < index || index < raft_base_index(shard->raft))
        return false;
    uint64_t term = raft_term_at(shard->raft, index);
    return term > victim->term || (term == victim->term && index >= victim->last);
}

static bool is_victim_dispensable(const struct copies *copies)
{
    const struct cluster *cluster = copies->cluster;
    for (int at = 0; at < cluster->node_count; at++) {
        for (uint32_t id = 0; at != copies->victim.node && id < cluster->shards; id++) {
            if (!cluster->nodes[at].is_running || !has_passed_victim(copies, at, id))
                return false;
        }
    }
    return true;
}

static void step_with_faults(struct copies *copies)
{
    struct cluster *cluster = copies->cluster;
    int at = copies->victim.node;
    if (at >= 0 && is_victim_dispensable(copies)) {
        return_to_copy(copies, at);
        copies->victim.node = -1;
    } else if (at >= 0 && cluster->now_us > copies->victim.until_us) {
        cluster->nodes[at].start_at_us = cluster->now_us;
        copies->victim.node = -1;
    }
    at = (int)prng_below(&cluster->prng, (uint64_t)cluster->node_count);
    if (!cluster->nodes[at].is_running)
        return;
    if (!copies->has_copy[at] && prng_chance(&cluster->prng, COPY_PER_MILLION))
        take_copy(copies, at);
    else if (copies->has_copy[at] && copies->victim.node < 0 &&
             prng_chance(&cluster->prng, RETURN_PER_MILLION))
        stop_victim(copies, at);
}

/* ---- the clients of the second part ---- */

static void step_writer(struct cluster *cluster, struct talk *talk)
{
    struct prng *prng = &cluster->prng;
    struct bytes reply;
    if (talk->client == NULL && !talk_connect(talk, cluster, prng, 0))
        return;
    unsigned a = (unsigned)prng_below(prng, KEYS), b = (unsigned)prng_below(prng, KEYS);
    if (talk->unsent.size == 0 && prng_chance(prng, MILLION / 2))
        buf_printf(&talk->unsent, "INCR n%u\r\n", a);
    else if (talk->unsent.size == 0)
        buf_printf(&talk->unsent,
                   "MULTI\r\nINCR account%u\r\nDECR account%u\r\nRPUSH list%u x\r\nEXEC\r\n", a, b,
                   b);
    talk_send(talk);
    while (talk_next_reply(talk, &reply))
        continue;
}

static void step_reader(struct copies *copies, size_t number)
{
    struct cluster *cluster = copies->cluster;
    struct talk *talk = &copies->readers[number];
    struct bytes reply;
    if (talk->client == NULL) {
        if (!talk_connect(talk, cluster, &cluster->prng, 0))
            return;
        buf_printf(&talk->unsent, "GET new%u\r\n", (unsigned)prng_below(&cluster->prng, KEYS));
    }
    talk_send(talk);
    if (!talk_next_reply(talk, &reply))
        return;
    if (reply.data[0] != '-' && !reply_starts(reply, "$1\r\n1\r\n"))
        cluster_violation(cluster, "L4: node %d hides a write that is newer than its own data",
                          talk->origin + 1);
    copies->reads += reply.data[0] != '-';
    talk_hang_up(talk);
}

static void check_diverged_replicas(struct copies *copies)
{
    struct cluster *cluster = copies->cluster;
    for (int at = 0; at < cluster->node_count; at++) {
        for (uint32_t id = 0; cluster->nodes[at].is_running && id < cluster->shards; id++) {
            const struct shard *shard = shard_of(cluster, at, id);
            copies->divergences += raft_has_diverged(shard->raft);
            if (raft_has_diverged(shard->raft) && shard_is_readable(shard))
                cluster_violation(cluster, "L4: shard %u: node %d has diverged, and serves reads",
                                  id, at + 1);
        }
    }
}

/* Acts as an operator who continues with the data. */
static void accept_partial_transactions(struct copies *copies)
{
    struct cluster *cluster = copies->cluster;
    for (int at = 0; at < cluster->node_count; at++) {
        struct cluster_node *node = &cluster->nodes[at];
        copies->has_report |=
            node->is_running && exec_has_partial_transactions(node->world.node->exec);
        if (!node->is_running || !copies->has_report ||
            node->world.config.accept_partial_transactions)
            continue;
        node->world.config.accept_partial_transactions = true;
        node_apply_config(node->world.node);
    }
}

static void step(struct scenario *scenario)
{
    struct copies *copies = CONTAINER_OF(scenario, struct copies, scenario);
    struct cluster *cluster = copies->cluster;
    if (!cluster->is_quiet)
        step_with_faults(copies);
    if (!cluster->loses_writes)
        return;
    check_diverged_replicas(copies);
    accept_partial_transactions(copies);
    if (copies->writes && prng_chance(&cluster->prng, MILLION / 4))
        step_writer(cluster, &copies->writers[prng_below(&cluster->prng, TALKS)]);
    if (copies->has_new_keys)
        step_reader(copies, prng_below(&cluster->prng, TALKS));
}

static void hang_up(struct scenario *scenario, int node)
{
    struct copies *copies = CONTAINER_OF(scenario, struct copies, scenario);
    for (int i = 0; i < TALKS; i++) {
        if (copies->writers[i].origin == node)
            talk_hang_up(&copies->writers[i]);
        if (copies->readers[i].origin == node)
            talk_hang_up(&copies->readers[i]);
    }
}

/* ---- any nodes go back ---- */

static void write_for(struct copies *copies, uint64_t us_max)
{
    struct cluster *cluster = copies->cluster;
    uint64_t until_us = cluster->now_us + prng_below(&cluster->prng, us_max);
    copies->writes = true;
    while (cluster->now_us < until_us)
        cluster_step(cluster);
    copies->writes = false;
    for (int i = 0; i < TALKS; i++)
        talk_hang_up(&copies->writers[i]);
}

/* A follower may have applied entries that its own log has not stored yet. */
static void wait_for_copy(struct copies *copies, int at)
{
    struct cluster *cluster = copies->cluster;
    uint64_t until_us = cluster->now_us + WAIT_US_MAX;
    for (take_copy(copies, at); !copies->has_copy[at]; take_copy(copies, at)) {
        if (cluster->now_us > until_us)
            cluster_violation(cluster, "node %d stores no entry", at + 1);
        cluster_step(cluster);
    }
}

/* The copies have different ages, and lack elections as well as writes. */
static void make_past(struct copies *copies, uint64_t elections_min)
{
    struct cluster *cluster = copies->cluster;
    cluster_wait_for(cluster, cluster_has_converged, "to agree before the copies");
    for (int at = 0; at < cluster->node_count; at++) {
        wait_for_copy(copies, at);
        write_for(copies, 100000);
    }
    for (uint64_t left = elections_min + prng_below(&cluster->prng, 3); left > 0; left--) {
        for (uint32_t id = 0; id < cluster->shards; id++)
            cluster_transfer(cluster, id);
        write_for(copies, 1000000);
    }
    write_for(copies, 500000);
}

/* A node that is away has either ended, or stands still with all that it has in memory. */
static void keep_away(struct cluster *cluster, int at)
{
    struct cluster_node *node = &cluster->nodes[at];
    node->paused_until_us = node->start_at_us = UINT64_MAX;
    cluster->wires.is_paused[at] = node->is_running;
}

static bool is_away(const struct cluster *cluster, int at)
{
    return cluster->nodes[at].start_at_us == UINT64_MAX;
}

/* Returns whether the nodes that are not away have applied the same entries under one leader. */
static bool have_present_nodes_converged(const struct cluster *cluster)
{
    for (uint32_t id = 0; id < cluster->shards; id++) {
        uint64_t last = 0, applied = UINT64_MAX, leaders = 0;
        for (int at = 0; at < cluster->node_count; at++) {
            if (is_away(cluster, at))
                continue;
            if (!cluster->nodes[at].is_running)
                return false;
            struct shard_status status = shard_status(shard_of(cluster, at, id));
            last = status.last > last ? status.last : last;
            applied = status.applied < applied ? status.applied : applied;
            leaders += shard_may_execute(shard_of(cluster, at, id));
        }
        if (applied != last || leaders != 1)
            return false;
    }
    return true;
}

static bool has_written_new_keys(const struct cluster *cluster)
{
    struct talk *talk = &copies_of(cluster)->writers[0];
    struct bytes reply;
    if (talk_next_reply(talk, &reply) && reply_starts(reply, "+OK"))
        return true;
    if (talk->taken > 0)
        buf_append_string(&talk->unsent, WRITE_NEW_KEYS);
    talk_send(talk);
    return false;
}

static void write_new_keys(struct copies *copies)
{
    struct cluster *cluster = copies->cluster;
    struct talk *talk = &copies->writers[0];
    cluster_wait_for(cluster, have_present_nodes_converged, "to agree on the copies");
    while (!talk_connect(talk, cluster, &cluster->prng, 0) || is_away(cluster, talk->origin))
        talk_hang_up(talk);
    buf_append_string(&talk->unsent, WRITE_NEW_KEYS);
    cluster_wait_for(cluster, has_written_new_keys, "a write after the copies");
    talk_hang_up(talk);
    cluster_wait_for(cluster, have_present_nodes_converged, "to apply this write");
    copies->has_new_keys = true;
}

static void go_back_together(struct copies *copies)
{
    struct cluster *cluster = copies->cluster;
    int count = cluster->node_count;
    int first = (int)prng_below(&cluster->prng, (uint64_t)count);
    int least = prng_below(&cluster->prng, 2) == 0 ? 1 : count / 2 + 1;
    int returning = (int)prng_between(&cluster->prng, (uint64_t)least, (uint64_t)count - 1);
    bool are_images = prng_below(&cluster->prng, 2) == 0; /* whose clocks go back, too */
    for (int i = 0; i < count; i++) {
        int at = (first + i) % count;
        if (i >= returning) {
            if (prng_chance(&cluster->prng, MILLION / 2))
                cluster_stop(cluster, at);
            keep_away(cluster, at);
            continue;
        }
        return_to_copy(copies, at);
        cluster->nodes[at].world.now.wall_us -= are_images ? IMAGE_AGE_US : 0;
    }
    write_for(copies, are_images ? 100000 : 3000000);
    if (returning > count / 2 && prng_below(&cluster->prng, 3) > 0)
        write_new_keys(copies);
    cluster_calm(cluster);
    write_for(copies, 2000000);
}

/* The leader of shard 0 has a long election timeout, so that it still leads when it returns. */
static void go_back_behind_leader(struct copies *copies)
{
    struct cluster *cluster = copies->cluster;
    cluster_wait_for(cluster, cluster_has_converged, "to agree on a leader");
    for (int at = 0; at < cluster->node_count; at++) {
        if (shard_lead_term(shard_of(cluster, at, 0)) == 0) {
            return_to_copy(copies, at);
            continue;
        }
        shard_set_election_timeout(shard_of(cluster, at, 0), MILLION);
        keep_away(cluster, at);
    }
    write_new_keys(copies);
    cluster_calm(cluster);
    write_for(copies, 2000000);
}

static bool is_balanced_or_reported(const struct cluster *cluster)
{
    struct copies *copies = copies_of(cluster);
    struct talk *talk = &copies->writers[0];
    struct bytes reply;
    if (copies->has_report || (talk_next_reply(talk, &reply) && reply_starts(reply, ":0\r\n")))
        return true;
    if (talk->taken > 0)
        buf_append_string(&talk->unsent, READ_BALANCE);
    talk_send(talk);
    return false;
}

static bool has_no_partial_transactions(const struct cluster *cluster)
{
    for (int at = 0; at < cluster->node_count; at++) {
        const struct cluster_node *node = &cluster->nodes[at];
        if (node->is_running && exec_has_partial_transactions(node->world.node->exec))
            return false;
    }
    return true;
}

static void check_transfers(struct copies *copies)
{
    struct cluster *cluster = copies->cluster;
    struct talk *talk = &copies->writers[0];
    cluster_wait_for(cluster, cluster_has_converged, "to agree after the copies");
    while (!talk_connect(talk, cluster, &cluster->prng, 0))
        talk_hang_up(talk);
    buf_append_string(&talk->unsent, READ_BALANCE);
    cluster_wait_for(cluster, is_balanced_or_reported, "whole transactions, or a report (L13)");
    talk_hang_up(talk);
    for (uint64_t until_us = cluster->now_us + MILLION; cluster->now_us < until_us;)
        cluster_step(cluster); /* Further losses are noticed, and accepted. */
    cluster_wait_for(cluster, has_no_partial_transactions, "to accept the partial transactions");
}

void copies_run(uint64_t seed, bool is_traced)
{
    /* The leader has compacted what the copies lack, so no append shows their divergence. */
    bool needs_snapshots = seed % 7 == 5;
    struct copies copies = {.scenario = {.step = step, .hang_up = hang_up}, .victim.node = -1};
    struct cluster *cluster = copies.cluster =
        cluster_new(seed, is_traced, seed % 3 == 0 ? MODE_REPLICAS : MODE_NONE, &copies.scenario);
    for (int at = 0; at < cluster->node_count; at++) {
        cluster->nodes[at].world.options.lose_rows = 0; /* That would be a second loss. */
        cluster->nodes[at].world.config.maxdata = 0;
        if (needs_snapshots)
            cluster->nodes[at].world.config.log_tail = 0;
        cluster->nodes[at].world.config.maxmemory_policy = CONFIG_POLICY_NOEVICTION;
    }
    cluster_run_with_faults(cluster);
    cluster_end_well(cluster);

    cluster->loses_writes = cluster->reuses_terms = cluster->tears_transactions = true;
    cluster->options.step_us_max = 10000;
    for (int at = 0; at < cluster->node_count; at++)
        cluster->nodes[at].world.config.flush_age_ms =
            needs_snapshots || prng_below(&cluster->prng, 2) ? 1 : 60000;
    make_past(&copies, needs_snapshots ? 3 : 0); /* The new term of the copies is then lower. */
    if (seed % 7 == 2 || needs_snapshots)
        go_back_behind_leader(&copies);
    else
        go_back_together(&copies);
    check_transfers(&copies);
    cluster_check_agreement(cluster);
    cluster_trace(cluster, "done: %llu returns to a copy, %llu steps with a divergence, %llu reads",
                  (unsigned long long)copies.returns, (unsigned long long)copies.divergences,
                  (unsigned long long)copies.reads);
    for (int at = 0; at < cluster->node_count; at++)
        hang_up(&copies.scenario, at);
    cluster_free(cluster);
}

/* The cluster follows a simulated master (sim_master.h), under all faults. The master also closes
 * links and loses its backlog. In some runs it sends transactions that the shards must apply
 * separately, and the importing node crashes meanwhile. A client reads all keys at once, at any
 * node. The checks:
 *
 *   - The keys of each shard are those of the master after some command, so no command is left out
 *     or applied twice. This command is not before an offset that the cluster has acknowledged.
 *   - No read shows a part of a transaction, in the runs without large ones.
 *   - In the end, the cluster has the keys of the master, and no others. It keeps them after
 *     REPLICAOF NO ONE and a power cut. */
#include <stdio.h>

#include "../node/cluster.h"
#include "../node/op.h"
#include "../node/talk.h"
#include "base/codec/upstream.h"
#include "base/util/mutants.h"
#include "base/util/number.h"
#include "exec/catalog/upstream_entries.h"
#include "import_thread.h"
#include "node/internal.h"
#include "scenarios.h"
#include "sim_master.h"

enum {
    MILLION = 1000000,
    CLOSE_PER_MILLION = 1500,
    LOSS_PER_MILLION = 200000, /* of the backlog, when the links are closed */
    LARGE_PER_MILLION = 20000,
    PATIENCE_US = 2000000,
    STEP_US_MAX = 20000,
};

struct import {
    struct scenario scenario;
    struct cluster *cluster;
    struct sim_master master;
    uint32_t write_chance;
    bool has_large;
    uint64_t crashed_end; /* of the last large transaction with a crash */

    struct talk reader;
    uint64_t read_us, read_acknowledged; /* when the read was sent */
    bool is_following, has_read_newest;
    uint64_t reads;

    struct talk requester;
    const char *request, *expected;
};

static struct import *import_of(const struct scenario *scenario)
{
    return CONTAINER_OF((struct scenario *)(size_t)scenario, struct import, scenario);
}

/* ---- reads ---- */

static uint32_t shard_of_key(const struct import *import, int key)
{
    char name[16];
    (void)snprintf(name, sizeof(name), "k%d", key);
    const struct node *node = import->cluster->nodes[import->reader.origin].world.node;
    return slot_map_shard_of_key(&node->slot_map, bytes_of_string(name));
}

/* Returns false for an error. */
static bool parse_keys(struct bytes reply, struct sim_master_state *state)
{
    int64_t count;
    struct bytes text;
    if (!reply_starts(reply, "*") || !reply_take_count(&reply, &count))
        return false;
    for (int key = 0; key < SIM_MASTER_KEYS; key++) {
        state->values[key] = 0;
        state->exists[key] = !reply_starts(reply, "$-1\r\n");
        if (!state->exists[key])
            reply = bytes_skip(reply, strlen("$-1\r\n"));
        else if (!reply_take_bulk(&reply, &text) || !number_parse_i64(text, &state->values[key]))
            return false;
    }
    return true;
}

/* Returns the newest state of the master that has these values in the keys of the shard, or
 * NULL. */
static const struct sim_master_state *
find_state(const struct import *import, const struct sim_master_state *read, uint32_t shard)
{
    size_t count;
    const struct sim_master_state *states = sim_master_states(&import->master, &count);
    bool is_compared[SIM_MASTER_KEYS];
    for (int key = 0; key < SIM_MASTER_KEYS; key++)
        is_compared[key] = shard_of_key(import, key) == shard;
    while (count-- > 0) {
        bool is_equal = true;
        for (int key = 0; is_equal && key < SIM_MASTER_KEYS; key++)
            is_equal = !is_compared[key] || (states[count].exists[key] == read->exists[key] &&
                                             states[count].values[key] == read->values[key]);
        if (is_equal)
            return &states[count];
    }
    return NULL;
}

static void check_read(struct import *import, const struct sim_master_state *read)
{
    struct cluster *cluster = import->cluster;
    const struct sim_master_state *newest = sim_master_newest(&import->master);
    int64_t sum = 0;
    for (int key = 0; key < SIM_MASTER_ACCOUNTS; key++)
        sum += read->values[key];
    if (sum != 0 && !import->has_large)
        cluster_violation(cluster, "L15: a read shows a part of a transaction of the master");
    import->has_read_newest = true;
    for (uint32_t id = 0; id < cluster->shards; id++) {
        const struct sim_master_state *state = find_state(import, read, id);
        if (state == NULL)
            cluster_violation(cluster, "shard %u has keys that the master has never had", id);
        if (state != newest && state[1].offset <= import->read_acknowledged)
            cluster_violation(cluster, "shard %u lacks a command that was acknowledged", id);
        import->has_read_newest &= state == newest;
    }
    import->reads++;
}

static void step_reader(struct import *import)
{
    struct cluster *cluster = import->cluster;
    struct talk *talk = &import->reader;
    struct sim_master_state read;
    struct bytes reply;
    if (talk->client == NULL) {
        if (prng_below(&cluster->prng, 16) != 0 || !talk_connect(talk, cluster, &cluster->prng, 0))
            return;
        buf_append_string(&talk->unsent, "MGET");
        for (int key = 0; key < SIM_MASTER_KEYS; key++)
            buf_printf(&talk->unsent, " k%d", key);
        buf_append_string(&talk->unsent, "\r\n");
        import->read_us = cluster->now_us;
        import->read_acknowledged = import->master.acknowledged;
    }
    talk_send(talk);
    bool has_reply = talk_next_reply(talk, &reply);
    if (has_reply && parse_keys(reply, &read))
        check_read(import, &read);
    if (has_reply || (!cluster->is_quiet && cluster->now_us - import->read_us > PATIENCE_US))
        talk_hang_up(talk);
}

/* ---- the master and its faults ---- */

/* Once for each large transaction, and above all while only some shards have begun it. */
static void crash_inside_large_transaction(struct import *import)
{
    struct cluster *cluster = import->cluster;
    const struct sim_master *master = &import->master;
    int at = cluster_leader(cluster, 0);
    uint32_t inside = 0;
    if (at < 0 || import->crashed_end == master->large_end)
        return;
    for (uint32_t id = 0; id < cluster->shards; id++) {
        struct upstream_position position;
        following_get_position(cluster->nodes[at].world.node->exec, id, &position);
        inside += position.offset > master->large_begin && position.offset < master->large_end;
    }
    if (inside == 0 ||
        !prng_chance(&cluster->prng, inside < cluster->shards ? MILLION / 2 : MILLION / 20))
        return;
    import->crashed_end = master->large_end;
    cluster_crash(cluster, at, true);
}

/* A large transaction follows the last one only when that is acknowledged. */
static void write_large(struct import *import)
{
    struct sim_master *master = &import->master;
    if (master->acknowledged < master->large_end || master->acknowledged == 0 ||
        !prng_chance(master->prng, LARGE_PER_MILLION))
        return;
    sim_master_write_large(master, prng_chance(master->prng, MILLION / 2));
    cluster_trace(import->cluster, "the master has a large transaction before offset %llu",
                  (unsigned long long)master->large_end);
}

static void step_with_faults(struct import *import)
{
    struct sim_master *master = &import->master;
    if (prng_chance(master->prng, import->write_chance))
        sim_master_write(master);
    if (import->has_large) {
        write_large(import);
        crash_inside_large_transaction(import);
    }
    if (!prng_chance(master->prng, CLOSE_PER_MILLION))
        return;
    sim_master_close_links(master);
    if (prng_chance(master->prng, LOSS_PER_MILLION) || NODE_MUTANT(import_shows_incomplete_shards))
        master->backlog_offset = master->stream.size;
    cluster_trace(import->cluster, "fault: the master closes its links");
}

static void step(struct scenario *scenario)
{
    struct import *import = import_of(scenario);
    if (!import->cluster->is_quiet)
        step_with_faults(import);
    sim_master_step(&import->master);
    import_threads_step();
    if (import->is_following)
        step_reader(import);
}

static void hang_up(struct scenario *scenario, int node)
{
    struct import *import = import_of(scenario);
    if (import->reader.origin == node)
        talk_hang_up(&import->reader);
    if (import->requester.origin == node)
        talk_hang_up(&import->requester);
}

static void accept_link(void *context, int fd)
{
    sim_master_accept(context, fd);
}

/* ---- the run ---- */

static bool has_expected_reply(const struct cluster *cluster)
{
    struct import *import = import_of(cluster->scenario);
    struct talk *talk = &import->requester;
    struct bytes reply;
    if (talk->client == NULL) {
        if (!talk_connect(talk, import->cluster, &import->cluster->prng, 0))
            return false;
        buf_printf(&talk->unsent, "%s\r\n", import->request);
    }
    talk_send(talk);
    if (!talk_next_reply(talk, &reply))
        return false;
    bool is_expected = reply_starts(reply, import->expected);
    talk_hang_up(talk);
    return is_expected;
}

static void repeat_until(struct import *import, const char *request, const char *expected)
{
    import->request = request;
    import->expected = expected;
    cluster_wait_for(import->cluster, has_expected_reply, request);
}

static bool has_acknowledged_all(const struct cluster *cluster)
{
    const struct sim_master *master = &import_of(cluster->scenario)->master;
    return master->acknowledged == master->stream.size;
}

static bool has_read_newest(const struct cluster *cluster)
{
    return import_of(cluster->scenario)->has_read_newest;
}

static void compare_with_master(struct import *import)
{
    char size[16];
    int count = 0;
    for (int key = 0; key < SIM_MASTER_KEYS; key++)
        count += sim_master_newest(&import->master)->exists[key];
    (void)snprintf(size, sizeof(size), ":%d\r\n", count);
    import->has_read_newest = false;
    cluster_wait_for(import->cluster, has_read_newest, "to get the keys of the master");
    repeat_until(import, "DBSIZE", size);
}

/* With most other faults, the import would rarely get as far as a large transaction. */
static void prepare_large_transactions(struct import *import)
{
    struct cluster *cluster = import->cluster;
    import->write_chance /= 8;
    cluster->options.crash = cluster->options.kill = cluster->options.pause = 0;
    cluster->options.down_us_max = 1000000;
    storm_limit_wires(&cluster->wires.options);
    for (int at = 0; at < cluster->node_count; at++) {
        storm_limit_world(&cluster->nodes[at].world.options);
        cluster->nodes[at].world.config.entry_max = SIM_MASTER_ENTRY_MAX;
    }
}

static void prepare(struct import *import)
{
    struct cluster *cluster = import->cluster;
    cluster->has_no_clients = true;
    cluster->options.step_us_max = STEP_US_MAX; /* An import needs many round trips. */
    import->write_chance = MILLION / 4 >> prng_below(&cluster->prng, 4);
    import->has_large = cluster->shards > 1 && (cluster->seed % 3 == 0 ||
                                                NODE_MUTANT(import_forgets_divided_transactions));
    for (int at = 0; at < cluster->node_count; at++) {
        struct config *config = &cluster->nodes[at].world.config;
        config->maxdata = 0;
        config->maxmemory_policy = CONFIG_POLICY_NOEVICTION;
    }
    if (import->has_large)
        prepare_large_transactions(import);
    sim_master_init(&import->master, &cluster->prng);
    import->master.flushes = !import->has_large;
    for (int i = 0; i < SIM_MASTER_KEYS; i++)
        sim_master_write(&import->master);
    import_threads_init(cluster, accept_link, &import->master);
}

void import_run(uint64_t seed, bool is_traced)
{
    struct import import = {.scenario = {.step = step, .hang_up = hang_up}};
    struct cluster *cluster = import.cluster =
        cluster_new(seed, is_traced, MODE_NONE, &import.scenario);
    prepare(&import);
    cluster_suspend_faults(cluster, true);
    repeat_until(&import, "SET old 1", "+OK");
    repeat_until(&import, "REPLICAOF 10.0.1.1 6379", "+OK");
    import.is_following = true;
    cluster_suspend_faults(cluster, false);
    cluster_run_with_faults(cluster);
    cluster_calm(cluster);
    cluster_wait_for(cluster, has_acknowledged_all, "the import of all commands");
    compare_with_master(&import);
    repeat_until(&import, "REPLICAOF NO ONE", "+OK");
    for (int at = 0; at < cluster->node_count; at++)
        cluster_stop(cluster, at);
    compare_with_master(&import);
    import.is_following = false;
    talk_hang_up(&import.reader);
    cluster_check_agreement(cluster);
    cluster_trace(
        cluster, "done: %zu bytes of commands, %llu full and %llu partial syncs, %llu reads",
        import.master.stream.size, (unsigned long long)import.master.full_syncs,
        (unsigned long long)import.master.partial_syncs, (unsigned long long)import.reads);
    cluster_free(cluster);
    import_threads_fini();
    sim_master_fini(&import.master);
}

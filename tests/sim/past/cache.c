/* A cluster with memory-only, whose nodes restart alone, as a majority, and all together. L18:
 *
 *   - Each client owns a pair of keys. It reads what it has written last, or a write with an
 * unknown outcome. It reads nothing that was written in an earlier epoch.
 *   - An epoch ends only if at some moment no majority had its memory.
 *   - Created users exist in the end, and deleted ones do not. */
#include <stdio.h>

#include "../node/cluster.h"
#include "../node/op.h"
#include "../node/talk.h"
#include "node/internal.h"
#include "raft/wal/journal.h"
#include "scenarios.h"

enum { MILLION = 1000000, OWNERS = 5, VALUES_MAX = 4096, USERS_MAX = 64, ROUNDS = 8 };

struct pair_owner {
    struct talk talk;
    enum { PAIR_READ, PAIR_WRITE, PAIR_DELETE } request;
    unsigned written;          /* the newest value that was sent */
    unsigned value;            /* the last one that was acknowledged or read; 0: none */
    uint64_t epoch;            /* of that reply */
    unsigned open[VALUES_MAX]; /* for each value, the writes that may still take effect */
};

enum user_state { USER_UNKNOWN, USER_CREATED, USER_DELETED };

struct cache_run {
    struct scenario scenario;
    struct cluster *cluster;
    struct pair_owner owners[OWNERS];
    struct talk admin;
    enum user_state users[USERS_MAX];
    unsigned user, checked_users; /* the number in the request of `admin` */
    bool deletes_user, is_ending;
    uint64_t epochs[CLUSTER_NODES_MAX], newest_epoch;
    bool may_end_epoch;
    uint64_t replies, awaited_replies;
};

/* ---- epochs ---- */

static bool has_memory(const struct cache_run *run, int at, uint32_t shard)
{
    const struct cluster_node *node = &run->cluster->nodes[at];
    return node->is_running && !shard_has_lost_memory(node_shard(node->world.node, shard));
}

static bool has_majority_with_memory(const struct cache_run *run)
{
    for (uint32_t shard = 0; shard < run->cluster->shards; shard++) {
        int count = 0;
        for (int at = 0; at < run->cluster->node_count; at++)
            count += has_memory(run, at, shard);
        if (count <= run->cluster->node_count / 2)
            return false;
    }
    return true;
}

static void follow_epochs(struct cache_run *run)
{
    struct cluster *cluster = run->cluster;
    bool is_common = true;
    for (int at = 0; at < cluster->node_count; at++) {
        struct node *node = cluster->nodes[at].world.node;
        uint64_t epoch = node == NULL ? run->epochs[at] : journal_epoch(node->directory.journal);
        if (epoch > run->newest_epoch && !run->may_end_epoch)
            cluster_violation(cluster, "L18: node %d ends an epoch whose majority has its memory",
                              at + 1);
        if (node != NULL && epoch != run->epochs[at]) { /* The node has closed its connections. */
            cluster_trace(cluster, "node %d is in epoch %llu", at + 1, (unsigned long long)epoch);
            wires_set(&cluster->wires, at, NULL);
            wires_set(&cluster->wires, at, node->peers);
        }
        run->epochs[at] = epoch;
        run->newest_epoch = epoch > run->newest_epoch ? epoch : run->newest_epoch;
        for (uint32_t shard = 0; shard < cluster->shards; shard++)
            is_common &= has_memory(run, at, shard) && epoch == run->epochs[0];
    }
    run->may_end_epoch = !is_common && (run->may_end_epoch || !has_majority_with_memory(run));
}

/* ---- pairs ---- */

static void send_pair_request(struct cache_run *run, struct pair_owner *owner)
{
    struct buf *out = &owner->talk.unsent;
    int pair = (int)(owner - run->owners);
    const char *tag = pair % 2 == 0 ? "{one shard}" : "";
    uint64_t draw = owner->written + 1 == VALUES_MAX ? 0 : prng_below(&run->cluster->prng, 8);
    owner->request = draw < 4 ? PAIR_READ : draw < 7 ? PAIR_WRITE : PAIR_DELETE;
    if (owner->request == PAIR_WRITE) {
        unsigned value = ++owner->written;
        owner->open[value]++;
        buf_printf(out, "MSET '%sleft%d' %u '%sright%d' %u\r\n", tag, pair, value, tag, pair,
                   value);
    } else {
        owner->open[0] += owner->request == PAIR_DELETE;
        buf_printf(out, "%s '%sleft%d' '%sright%d'\r\n",
                   owner->request == PAIR_READ ? "MGET" : "DEL", tag, pair, tag, pair);
    }
}

static unsigned parse_pair(struct cluster *cluster, struct bytes reply)
{
    size_t half = (reply.size - 4) / 2;
    struct bytes left = bytes_of(reply.data + 4, half);
    uint64_t value;
    if (!bytes_equal(left, bytes_of(left.data + half, reply.size - 4 - half)) ||
        !talk_parse_number(left, &value) || value >= VALUES_MAX)
        cluster_violation(cluster, "L13: half of a pair: %.*s", (int)reply.size,
                          (const char *)reply.data);
    return (unsigned)value;
}

static void check_pair_reply(struct cache_run *run, struct pair_owner *owner, struct bytes reply)
{
    uint64_t epoch = run->epochs[owner->talk.origin];
    unsigned expected = epoch > owner->epoch ? 0 : owner->value;
    unsigned value = owner->request == PAIR_READ    ? parse_pair(run->cluster, reply)
                     : owner->request == PAIR_WRITE ? owner->written
                                                    : 0;
    bool is_new = owner->request != PAIR_READ || value != expected;
    if (epoch < owner->epoch || (is_new && owner->open[value] == 0))
        cluster_violation(run->cluster, "L18: pair %d has %u in epoch %llu, after %u in epoch %llu",
                          (int)(owner - run->owners), value, (unsigned long long)epoch,
                          owner->value, (unsigned long long)owner->epoch);
    owner->open[value] -= is_new;
    owner->value = value;
    owner->epoch = epoch;
    run->replies++;
}

static void step_owner(struct cache_run *run, struct pair_owner *owner)
{
    struct bytes reply;
    if (owner->talk.client == NULL) {
        if (run->is_ending || !prng_chance(&run->cluster->prng, MILLION / 4) ||
            !talk_connect(&owner->talk, run->cluster, &run->cluster->prng, 0))
            return;
        send_pair_request(run, owner);
    }
    talk_send(&owner->talk);
    if (!talk_next_reply(&owner->talk, &reply))
        return;
    if (!reply_starts(reply, "-"))
        check_pair_reply(run, owner, reply);
    talk_hang_up(&owner->talk);
}

/* ---- users ---- */

static void check_user_reply(struct cache_run *run, struct bytes reply)
{
    enum user_state *state = &run->users[run->is_ending ? run->checked_users++ : run->user];
    if (reply_starts(reply, "-"))
        return;
    if (!run->is_ending)
        *state = run->deletes_user ? USER_DELETED : USER_CREATED;
    else if (*state == (reply_starts(reply, ":0") ? USER_CREATED : USER_DELETED))
        cluster_violation(run->cluster, "L18: the last change of user %u is lost",
                          run->checked_users - 1);
}

static void send_user_request(struct cache_run *run)
{
    if (run->is_ending) {
        buf_printf(&run->admin.unsent, "ACL DELUSER u%u\r\n", run->checked_users);
        return;
    }
    run->deletes_user = run->users[run->user] == USER_CREATED && run->user % 2 == 0;
    run->user += !run->deletes_user;
    run->users[run->user] = USER_UNKNOWN;
    buf_printf(&run->admin.unsent, "ACL %s u%u\r\n", run->deletes_user ? "DELUSER" : "SETUSER",
               run->user);
}

static void step_admin(struct cache_run *run)
{
    struct prng *prng = &run->cluster->prng;
    struct bytes reply;
    if (run->admin.client == NULL) {
        bool is_due = run->is_ending
                          ? run->checked_users <= run->user
                          : run->user + 1 < USERS_MAX && prng_chance(prng, MILLION / 100);
        if (!is_due || !talk_connect(&run->admin, run->cluster, prng, 0))
            return;
        send_user_request(run);
    }
    talk_send(&run->admin);
    if (!talk_next_reply(&run->admin, &reply))
        return;
    check_user_reply(run, reply);
    talk_hang_up(&run->admin);
}

/* ---- the run ---- */

static void step(struct scenario *scenario)
{
    struct cache_run *run = CONTAINER_OF(scenario, struct cache_run, scenario);
    follow_epochs(run);
    for (int i = 0; i < OWNERS; i++)
        step_owner(run, &run->owners[i]);
    step_admin(run);
}

static void hang_up(struct scenario *scenario, int node)
{
    struct cache_run *run = CONTAINER_OF(scenario, struct cache_run, scenario);
    for (int i = 0; i <= OWNERS; i++) {
        struct talk *talk = i < OWNERS ? &run->owners[i].talk : &run->admin;
        if (talk->origin == node)
            talk_hang_up(talk);
    }
}

static const struct cache_run *run_of(const struct cluster *cluster)
{
    return CONTAINER_OF(cluster->scenario, struct cache_run, scenario);
}

static bool has_replied(const struct cluster *cluster)
{
    return run_of(cluster)->replies >= run_of(cluster)->awaited_replies;
}

static bool has_checked_users(const struct cluster *cluster)
{
    return run_of(cluster)->checked_users > run_of(cluster)->user;
}

static void wait_for_replies(struct cache_run *run)
{
    run->awaited_replies = run->replies + prng_between(&run->cluster->prng, 5, 40);
    cluster_wait_for(run->cluster, has_replied, "to serve the pairs");
}

/* One node misses some writes. Then a second one restarts, and the leader is cut off at once, or as
 * soon as it has refilled that node. The other two must not continue without these writes. */
static void leave_lagging_node_with_restarted_one(struct cache_run *run)
{
    struct cluster *cluster = run->cluster;
    int leader = cluster_leader(cluster, 0), count = cluster->node_count;
    if (leader < 0)
        return;
    int lagging = (leader + 1) % count, restarted = (leader + 2) % count;
    uint64_t until_us = cluster->now_us + 3 * (uint64_t)MILLION;
    wires_stall(&cluster->wires, lagging, PEERS_APPEND, MILLION);
    cluster_freeze(cluster, lagging, MILLION);
    wait_for_replies(run);
    cluster_stop(cluster, restarted);
    cluster->nodes[lagging].paused_until_us = 0;
    wires_reset(&cluster->wires, lagging, PEERS_APPEND);
    wires_stall(&cluster->wires, leader, PEERS_APPEND, 3 * (uint64_t)MILLION);
    bool awaits_refill = prng_chance(&cluster->prng, MILLION / 2);
    while (awaits_refill && cluster->now_us < until_us && !has_memory(run, restarted, 0))
        cluster_step(cluster);
    wires_isolate(&cluster->wires, leader, -1, 3 * (uint64_t)MILLION);
}

static void restart_some(struct cluster *cluster)
{
    uint64_t count = (uint64_t)cluster->node_count, first = prng_below(&cluster->prng, count);
    for (uint64_t left = prng_between(&cluster->prng, 1, count); left > 0; left--) {
        int at = (int)((first + left) % count);
        cluster_stop(cluster, at);
        cluster->nodes[at].start_at_us +=
            prng_below(&cluster->prng, 2) * prng_below(&cluster->prng, 2 * (uint64_t)MILLION);
    }
}

static void run_round(struct cache_run *run)
{
    struct cluster *cluster = run->cluster;
    wait_for_replies(run);
    uint64_t draw = prng_below(&cluster->prng, 5);
    if (draw < 2) {
        restart_some(cluster);
    } else if (draw < 4) {
        leave_lagging_node_with_restarted_one(run);
    } else {
        cluster_suspend_faults(cluster, false);
        cluster_run_with_faults(cluster);
        cluster_calm(cluster);
    }
}

static void configure_nodes(struct cluster *cluster)
{
    for (int at = 0; at < cluster->node_count; at++) {
        struct world *world = &cluster->nodes[at].world;
        world->options.lose_rows = 0;
        world->config.memory_only = true;
        world->config.memory_loss_timeout_s = 0;
        world->options.maxmemory = world->config.maxmemory = 0;
        world->options.maxdata = world->config.maxdata = 0;
    }
}

void cache_run(uint64_t seed, bool is_traced)
{
    struct cache_run run = {.scenario = {.step = step, .hang_up = hang_up},
                            .newest_epoch = JOURNAL_FIRST_EPOCH};
    struct cluster *cluster = run.cluster =
        cluster_new(seed, is_traced, MODE_TRANSACTIONS, &run.scenario);
    cluster->loses_writes = true;
    cluster->options.step_us_max = 10000;
    cluster_calm(cluster);
    configure_nodes(cluster);
    for (int i = 0; i < ROUNDS; i++)
        run_round(&run);
    wait_for_replies(&run);
    cluster_wait_for(cluster, cluster_has_converged, "to refill all nodes");
    talk_hang_up(&run.admin);
    run.is_ending = true;
    cluster_wait_for(cluster, has_checked_users, "to check the users");
    cluster_check_agreement(cluster);
    cluster_trace(cluster, "done: %llu replies in %llu epochs", (unsigned long long)run.replies,
                  (unsigned long long)run.newest_epoch);
    for (int at = 0; at < cluster->node_count; at++)
        hang_up(&run.scenario, at);
    cluster_free(cluster);
}

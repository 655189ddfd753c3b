#include "large.h"

#include <stdio.h>

#include "base/os/memory.h"
#include "base/util/mem.h"
#include "fleet.h"
#include "node/internal.h"
#include "op.h"
#include "ops/placement/planner.h"
#include "raft/membership/internal.h"

enum {
    REPLICAS = 3,
    KEYS_PER_SHARD = 4,
    DEAD_AFTER_S = 5,
    SECOND_US = 1000000,
    POLL_US = 50000,
    WAIT_US_MAX = 900 * SECOND_US,
    CALM_US = 2 * SECOND_US, /* Each node may transfer a leadership once in a second. */
    IDLE_US = 3 * SECOND_US,
};

struct large {
    struct fleet *fleet;
    uint32_t shards;
    int writes; /* Each key was written so often, and has this number in its value. */
};

typedef bool large_condition_fn(struct large *large);

bool large_is_valid(uint64_t nodes, uint64_t shards)
{
    return nodes > FLEET_ZONES && nodes <= MEMBERS_MAX && nodes % FLEET_ZONES == 0 &&
           shards >= nodes * PLANNER_SHARDS_PER_NODE && shards <= SLOT_TABLE_SHARDS_MAX;
}

static void wait_for(struct large *large, large_condition_fn *is_met, const char *what)
{
    uint64_t end_us = large->fleet->now_us + WAIT_US_MAX;
    while (!is_met(large)) {
        if (large->fleet->now_us > end_us)
            fleet_violation(large->fleet, "the cluster fails %s", what);
        fleet_run_for(large->fleet, POLL_US);
    }
}

static double seconds_since(const struct large *large, uint64_t us)
{
    return (double)(large->fleet->now_us - us) / SECOND_US;
}

/* ---- requests ---- */

static bool reply_has(struct large *large, int at, const char *command, const char *text)
{
    struct fleet_call call = {0};
    buf_printf(&call.command, "%s\r\n", command);
    fleet_call(large->fleet, at, &call, 1);
    bool has = memmem(call.reply.data, call.reply.size, text, strlen(text)) != NULL;
    fleet_call_fini(&call);
    return has;
}

/* Replaces the value of each key through this node, which must return the value before. */
static void rewrite_keys(struct large *large, int at)
{
    size_t count = (size_t)large->shards * KEYS_PER_SHARD;
    struct fleet_call *calls = mem_zero(count * sizeof(*calls));
    for (size_t i = 0; i < count; i++)
        buf_printf(&calls[i].command, "SET key:%zu %04zu-%03d GET\r\n", i, i, large->writes + 1);
    fleet_call(large->fleet, at, calls, count);
    for (size_t i = 0; i < count; i++) {
        char expected[64] = "$-1\r\n";
        if (large->writes > 0)
            (void)snprintf(expected, sizeof(expected), "$8\r\n%04zu-%03d\r\n", i, large->writes);
        if (!reply_starts(buf_bytes(&calls[i].reply), expected))
            fleet_violation(large->fleet, "node %d replies for key:%zu: %.*s", at + 1, i,
                            (int)calls[i].reply.size, (const char *)calls[i].reply.data);
        fleet_call_fini(&calls[i]);
    }
    mem_free(calls);
    large->writes++;
}

/* Uses a founder and two later nodes. None is in the first zone, which is lost. */
static void check_keys(struct large *large)
{
    rewrite_keys(large, 1);
    rewrite_keys(large, FLEET_ZONES + 2);
    rewrite_keys(large, large->fleet->count - 1);
    fleet_report(large->fleet, "three nodes have read and written all %u keys",
                 large->shards * KEYS_PER_SHARD);
}

/* ---- conditions ---- */

static bool has_first_leader(struct large *large)
{
    return fleet_leader(large->fleet, 0) >= 0;
}

static bool has_all_leaders(struct large *large)
{
    for (uint32_t id = large->shards; id-- > 0;) {
        if (fleet_leader(large->fleet, id) < 0)
            return false;
    }
    return true;
}

static bool is_placed_well(const struct fleet *fleet, uint32_t id)
{
    int leader = fleet_leader(fleet, id);
    if (leader < 0)
        return false;
    const struct shard *shard = node_shard(fleet_node_at(fleet, leader), id);
    const struct members *members = shard_members(shard);
    unsigned zones = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        int at = (int)members->at[i].node - 1;
        const struct node *node = fleet_node_at(fleet, at);
        if (members->at[i].is_voter && node != NULL && !shard_has_lost_rows(node_shard(node, id)))
            zones |= 1U << fleet_zone_of(at);
    }
    return shard_members_are_committed(shard) && members->count == REPLICAS &&
           __builtin_popcount(zones) == REPLICAS;
}

static bool are_all_placed_well(struct large *large)
{
    for (uint32_t id = large->shards - 1; id > 0; id--) {
        if (!is_placed_well(large->fleet, id))
            return false;
    }
    return true;
}

static bool is_settled(struct large *large)
{
    return are_all_placed_well(large) && has_first_leader(large) &&
           reply_has(large, fleet_leader(large->fleet, 0), "INFO raft", "placement_state:settled");
}

static uint64_t sum_terms(const struct large *large)
{
    uint64_t sum = 0;
    for (uint32_t id = 0; id < large->shards; id++)
        sum += shard_term(node_shard(fleet_node_at(large->fleet, 1), id));
    return sum;
}

static bool keeps_leaders(struct large *large)
{
    uint64_t before = sum_terms(large);
    fleet_run_for(large->fleet, CALM_US);
    return sum_terms(large) == before;
}

/* ---- growing ---- */

/* Splits are cheaper to simulate while there are few nodes. */
static void split(struct large *large)
{
    for (int at = 0; at < FLEET_ZONES; at++)
        fleet_start(large->fleet, at);
    wait_for(large, has_first_leader, "to elect a leader");
    rewrite_keys(large, 0);
    if (!reply_has(large, fleet_leader(large->fleet, 0), "RAFT GROW", "+OK"))
        fleet_violation(large->fleet, "RAFT GROW is refused");
    wait_for(large, has_all_leaders, "to split");
    fleet_report(large->fleet, "%d nodes have %u shards", FLEET_ZONES, large->shards);
}

/* A new leader of shard 0 lacks the request, so it is repeated. */
static void request_addition(struct fleet *fleet, struct node *leader, int at)
{
    struct member member = *members_find(&fleet->nodes[at].world.members, (uint64_t)at + 1);
    struct buf error = {0};
    member.store_id = 0;
    if (fleet_node_at(fleet, at) == NULL)
        fleet_start(fleet, at);
    bool is_taken = membership_add_node(leader->membership, leader->now.boot_us, &member, &error);
    if (!is_taken && memmem(error.data, error.size, "try again", strlen("try again")) == NULL)
        fleet_violation(fleet, "node %d is refused: %.*s", at + 1, (int)error.size,
                        (const char *)error.data);
    buf_free(&error);
}

static bool add_next_node(struct large *large)
{
    if (!has_first_leader(large))
        return false;
    struct node *leader = fleet_node_at(large->fleet, fleet_leader(large->fleet, 0));
    int count = (int)node_members(leader)->count;
    if (count < large->fleet->count && leader->membership->joining_count == 0)
        request_addition(large->fleet, leader, count);
    return count == large->fleet->count;
}

static void report_shares(const struct large *large)
{
    uint32_t least = UINT32_MAX, most = 0;
    for (int at = 0; at < large->fleet->count; at++) {
        const struct node *node = fleet_node_at(large->fleet, at);
        if (node == NULL)
            continue;
        uint32_t own = large->shards - placement_remote_count(node->placement);
        least = own < least ? own : least;
        most = own > most ? own : most;
    }
    fleet_report(large->fleet, "settled; a node has %u to %u shards", least, most);
    if (least == 1)
        fleet_violation(large->fleet, "a node has only shard 0");
}

static void settle(struct large *large)
{
    wait_for(large, is_settled, "to settle");
    report_shares(large);
    check_keys(large);
}

static void add_nodes(struct large *large)
{
    wait_for(large, add_next_node, "to add the nodes");
    fleet_report(large->fleet, "%d nodes are members", large->fleet->count);
    settle(large);
}

/* ---- measuring ---- */

struct traffic {
    uint64_t frames, bytes;
};

static struct traffic read_traffic(const struct fleet *fleet, int at)
{
    const struct peers *peers = fleet_node_at(fleet, at)->peers;
    struct traffic traffic = {.frames = peers_counters(peers).frames_out};
    struct peers_status status;
    for (int other = 0; other < fleet->count; other++) {
        if (peers_status(peers, (uint64_t)other + 1, &status))
            traffic.bytes += status.sent_bytes;
    }
    return traffic;
}

static void measure_idle_traffic(struct large *large)
{
    struct fleet *fleet = large->fleet;
    struct traffic before[MEMBERS_MAX], sum = {0}, most = {0};
    wait_for(large, keeps_leaders, "to balance the leaders");
    for (int at = 0; at < fleet->count; at++)
        before[at] = read_traffic(fleet, at);
    fleet_run_for(fleet, IDLE_US);
    for (int at = 0; at < fleet->count; at++) {
        struct traffic after = read_traffic(fleet, at);
        uint64_t frames = (after.frames - before[at].frames) * SECOND_US / IDLE_US;
        uint64_t bytes = (after.bytes - before[at].bytes) * SECOND_US / IDLE_US;
        sum = (struct traffic){sum.frames + frames, sum.bytes + bytes};
        most.frames = frames > most.frames ? frames : most.frames;
        most.bytes = bytes > most.bytes ? bytes : most.bytes;
    }
    fleet_report(fleet,
                 "an idle node sends %.0f frames and %.0f kB in a second; at most %.0f and %.0f",
                 (double)sum.frames / fleet->count, (double)sum.bytes / fleet->count / 1e3,
                 (double)most.frames, (double)most.bytes / 1e3);
}

static double heap_bytes(void)
{
    struct memory_allocator usage;
    return memory_read_allocator_usage(&usage) ? (double)usage.allocated : 0;
}

/* The nodes share one heap, so the memory of a node is what its end frees. */
static void kill_zone(struct fleet *fleet)
{
    int count = fleet->count / FLEET_ZONES;
    double before = heap_bytes();
    for (int at = 0; at < fleet->count; at += FLEET_ZONES)
        fleet_kill(fleet, at);
    fleet_report(fleet, "a zone of %d nodes is lost; each had %.1f MB on the heap", count,
                 (before - heap_bytes()) / count / 1e6);
}

static void lose_zone(struct large *large)
{
    uint64_t lost_us = large->fleet->now_us;
    kill_zone(large->fleet);
    wait_for(large, has_all_leaders, "to elect leaders");
    fleet_report(large->fleet, "all shards have leaders after %.2f s",
                 seconds_since(large, lost_us));
    wait_for(large, are_all_placed_well, "to replace the replicas");
    fleet_report(large->fleet, "all shards have three running voters %.2f s after node-dead-after",
                 seconds_since(large, lost_us) - DEAD_AFTER_S);
    settle(large);
}

void large_run(int nodes, uint32_t shards)
{
    struct large large = {.fleet = fleet_new(nodes, shards), .shards = shards};
    for (int at = 0; at < nodes; at++) {
        struct config *config = &large.fleet->nodes[at].world.config;
        config->shard_size_max = 1; /* less than the directive allows, so that few keys suffice */
        config->node_dead_after_s = DEAD_AFTER_S;
    }
    split(&large);
    add_nodes(&large);
    measure_idle_traffic(&large);
    lose_zone(&large);
    fleet_free(large.fleet);
}

#include "moves.h"

#include <stdio.h>

#include "cluster.h"
#include "node/internal.h"
#include "raft/group/remote.h"
#include "raft/membership/internal.h"
#include "raft/snapshot/internal.h"

enum {
    STEP_US_MAX = 20000,
    QUIET_PAUSE_US = 300000,
    DEATH_US_MIN = 3000000, /* The planner ignores a shorter silence. */
    DEATH_US_MAX = 8000000,
    STALL_US_MAX = 3000000,
};

_Static_assert((int)MOVES_SHARDS == (int)CLUSTER_SHARDS_MAX, "the splits end with these shards");

static void draw_zones(struct cluster *cluster)
{
    static const char *const zones[] = {"zone a\n", "zone b\n", "zone c\n"};
    for (int at = 0; at < cluster->node_count; at++) {
        struct config_messages messages = {0};
        const char *line = zones[prng_below(&cluster->moves.prng, COUNT_OF(zones))];
        enum config_err err = config_load_text(&cluster->nodes[at].world.config, "simulator",
                                               bytes_of_string(line), &messages);
        ASSERT(err == CONFIG_OK);
        config_messages_free(&messages);
    }
}

void moves_init(struct cluster *cluster)
{
    static const uint32_t fault_chances[] = {0, 2000, 10000, 30000};
    static const uint64_t pauses_us[] = {500000, 2000000, 4000000};
    struct moves *moves = &cluster->moves;
    if (!moves->are_drawn)
        return;
    moves->prng = prng_init(cluster->seed * 31 + 29);
    moves->pause_us_max = pauses_us[prng_below(&moves->prng, COUNT_OF(pauses_us))];
    cluster->options.step_us_max = STEP_US_MAX; /* A move takes about a second. */
    for (int at = 0; at < cluster->node_count; at++)
        cluster->nodes[at].world.config.node_dead_after_s = 1;
    if (prng_below(&moves->prng, 4) == 0)
        draw_zones(cluster);
    if (cluster->storm.is_drawn || cluster->is_gentle)
        return;
    moves->fault_chance = fault_chances[prng_below(&moves->prng, COUNT_OF(fault_chances))];
    moves->has_deaths = prng_below(&moves->prng, 2) == 0;
    moves->has_drains = cluster->options.wipe == 0 && prng_below(&moves->prng, 2) == 0;
}

void moves_hang_up(struct moves *moves, int node)
{
    if (moves->talk.origin == node)
        talk_hang_up(&moves->talk);
}

/* ---- the operator ---- */

static int draw_node(struct cluster *cluster)
{
    return (int)prng_below(&cluster->moves.prng, (uint64_t)cluster->node_count);
}

static bool *holds_shards(struct cluster *cluster, int at)
{
    return &cluster->nodes[at].world.config.holds_shards;
}

/* Another node takes the place of this node if fewer than three would hold shards. */
static void toggle_holding(struct cluster *cluster, int at)
{
    int holders = 0, other = draw_node(cluster);
    for (int i = 0; i < cluster->node_count; i++)
        holders += *holds_shards(cluster, i);
    if (*holds_shards(cluster, at) && holders == MOVES_REPLICAS) {
        while (*holds_shards(cluster, other))
            other = (other + 1) % cluster->node_count;
        *holds_shards(cluster, other) = true;
        cluster_trace(cluster, "node %d: holds-shards yes", other + 1);
    }
    *holds_shards(cluster, at) = !*holds_shards(cluster, at);
    cluster_trace(cluster, "node %d: holds-shards %s", at + 1,
                  *holds_shards(cluster, at) ? "yes" : "no");
}

static void stop_until_dead(struct cluster *cluster, int at)
{
    for (int i = 0; i < cluster->node_count; i++) {
        if (!cluster->nodes[i].is_running)
            return;
    }
    cluster_trace(cluster, "fault: node %d stops until it counts as dead", at + 1);
    cluster_crash(cluster, at, true);
    cluster->nodes[at].start_at_us +=
        prng_between(&cluster->moves.prng, DEATH_US_MIN, DEATH_US_MAX);
}

/* Returns the leader of shard 0 if it executes requests, or NULL. */
static struct node *find_first_leader(const struct cluster *cluster)
{
    int at = cluster_leader(cluster, 0);
    struct node *node = at < 0 ? NULL : cluster->nodes[at].world.node;
    return node != NULL && shard_may_execute(node_shard(node, 0)) ? node : NULL;
}

/* Returns false if no node has left, or if one is joining already. */
static bool add_removed_node(struct cluster *cluster)
{
    struct node *leader = find_first_leader(cluster);
    if (leader == NULL || leader->membership->joining_count > 0 ||
        (int)node_members(leader)->count == cluster->node_count)
        return false;
    cluster_add_member(cluster, leader);
    return true;
}

/* Begins the drain of the node, or cancels it. REQUIRES: the operator is connected. */
static void toggle_drain(struct cluster *cluster, int at)
{
    struct talk *talk = &cluster->moves.talk;
    const struct member *member = members_find(&cluster->nodes[at].world.members, (uint64_t)at + 1);
    if (placement_is_drained(cluster->nodes[talk->origin].world.node->placement, member->node))
        buf_printf(&talk->unsent, "RAFT ADD %d %s:%u\r\n", at + 1, member->host, member->port);
    else
        buf_printf(&talk->unsent, "RAFT REMOVE %d\r\n", at + 1);
    cluster_trace(cluster, "%.*s", (int)talk->unsent.size - 2, (const char *)talk->unsent.data);
}

static void cause_move(struct cluster *cluster)
{
    struct moves *moves = &cluster->moves;
    uint64_t drawn = prng_below(&moves->prng, 8);
    int at = draw_node(cluster);
    if (drawn == 0 && moves->has_deaths)
        stop_until_dead(cluster, at);
    else if (drawn < 5 || !moves->has_drains)
        toggle_holding(cluster, at);
    else if (!add_removed_node(cluster) && talk_connect(&moves->talk, cluster, &moves->prng, 0))
        toggle_drain(cluster, at);
}

/* A node that holds no shards may always be drained, so too few nodes may remain. Returns a drained
 * node in this case, and otherwise -1. */
static int find_needed_node(const struct cluster *cluster, const struct node *leader)
{
    int staying = 0, drained = -1;
    for (int at = 0; at < cluster->node_count; at++) {
        if (placement_is_drained(leader->placement, (uint64_t)at + 1))
            drained = at;
        else
            staying++;
    }
    return staying < MOVES_REPLICAS ? drained : -1;
}

/* A drain, or the replacement of a stopped node, needs three other nodes that hold shards. */
static void help_to_settle(struct cluster *cluster)
{
    struct moves *moves = &cluster->moves;
    bool needs_all = moves->has_drains;
    for (int at = 0; at < cluster->node_count; at++)
        needs_all |= cluster->nodes[at].stays_down;
    for (int at = 0; at < cluster->node_count; at++)
        *holds_shards(cluster, at) |= needs_all;
    if (moves->has_drains)
        (void)add_removed_node(cluster);
    const struct node *leader = find_first_leader(cluster);
    if (leader == NULL || !talk_connect_to(&moves->talk, cluster, cluster_leader(cluster, 0)))
        return;
    if (find_needed_node(cluster, leader) >= 0)
        toggle_drain(cluster, find_needed_node(cluster, leader));
    else
        buf_append_string(&moves->talk.unsent, "INFO raft\r\n");
}

static void act(struct cluster *cluster)
{
    struct moves *moves = &cluster->moves;
    talk_hang_up(&moves->talk);
    moves->is_reported_settled = false;
    if (!moves->has_grown) {
        if (talk_connect(&moves->talk, cluster, &moves->prng, 0))
            buf_append_string(&moves->talk.unsent, "RAFT GROW\r\n");
    } else if (cluster->is_quiet) {
        help_to_settle(cluster);
    } else {
        cause_move(cluster);
    }
    moves->next_action_us =
        cluster->now_us +
        (cluster->is_quiet ? QUIET_PAUSE_US : prng_below(&moves->prng, moves->pause_us_max));
}

static void read_replies(struct cluster *cluster)
{
    static const char field[] = "placement_state:";
    struct moves *moves = &cluster->moves;
    struct bytes reply;
    talk_send(&moves->talk);
    while (talk_next_reply(&moves->talk, &reply)) {
        const char *found = memmem(reply.data, reply.size, field, strlen(field));
        const char *line = found != NULL ? found + strlen(field) : (const char *)reply.data;
        cluster_trace(cluster, "the operator reads: %.*s", (int)strcspn(line, "\r"), line);
        moves->is_reported_settled = found != NULL && strncmp(line, "settled\r", 8) == 0;
    }
}

/* ---- faults ---- */

/* Returns whether the node receives or deletes a replica, or has an open change of members. */
static bool is_moving(const struct cluster *cluster, int at)
{
    const struct cluster_node *node = &cluster->nodes[at];
    for (uint32_t id = 1; id < cluster_shard_count_at(cluster, at); id++) {
        const struct shard *shard = node_shard(node->world.node, id);
        if (node->world.node->snapshots->receiving[id].state != RECEIVING_NONE ||
            shard_has_surplus_replica(shard) ||
            (shard_may_execute(shard) && !shard_members_are_committed(shard)))
            return cluster->now_us >= node->paused_until_us;
    }
    return false;
}

/* A stalled channel delays announcements and orders, while the entries arrive, or the reverse. */
static void disturb(struct cluster *cluster, int at)
{
    struct prng *prng = &cluster->moves.prng;
    if (prng_below(prng, 3) != 0) {
        splits_disturb(cluster, at);
        return;
    }
    int victim = draw_node(cluster);
    int channel = (int)prng_below(prng, PEERS_CHANNELS);
    wires_stall_input(&cluster->wires, victim, channel, prng_below(prng, STALL_US_MAX));
}

void moves_continue(struct cluster *cluster)
{
    struct moves *moves = &cluster->moves;
    if (!moves->are_drawn)
        return;
    for (int at = 0; at < cluster->node_count; at++) {
        const struct cluster_node *node = &cluster->nodes[at];
        moves->has_grown |= node->is_running && placement_is_on(node->world.node->placement);
        if (!cluster->is_quiet && is_moving(cluster, at) &&
            prng_chance(&moves->prng, moves->fault_chance))
            disturb(cluster, at);
    }
    if (cluster->now_us >= moves->next_action_us)
        act(cluster);
    if (moves->talk.client != NULL)
        read_replies(cluster);
}

void moves_settle(struct cluster *cluster)
{
    struct moves *moves = &cluster->moves;
    if (!moves->are_drawn)
        return;
    moves->is_reported_settled = false;
    cluster_wait_for(cluster, moves_are_settled, "to settle the placement");
    cluster_trace(cluster, "settled after %llu promotions and %llu deletions",
                  (unsigned long long)moves->promotions, (unsigned long long)moves->deletions);
}

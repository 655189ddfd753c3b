#include "ops/placement/planner.h"

#include <math.h>

#include "base/util/assert.h"

enum {
    NOBODY = PLANNER_NODES_MAX,
    SMALL_SHARD_SIZE = 1 << 20,
    /* Each replica weighs this share of a disk more than its data, within these bounds. So empty
     * shards are spread, too, and sizes that mean nothing to the disks move no replicas. */
    BASE_WEIGHT_SHARE = 1024,
    BASE_WEIGHT_MIN = 1 << 20,
    BASE_WEIGHT_MAX = 64 << 20,
};

/* A move must lower the use of the fuller disk, and the two disks must differ by this factor.
 * Otherwise each change of a size would move replicas. */
static const double IMBALANCE_MIN = 1.05;

#define FOR_EACH_NODE(set, at)                                                                     \
    for (uint32_t at = next_node(set, 0); at != NOBODY; at = next_node(set, at + 1))

struct planner {
    const struct planner_view *view;
    struct planner_plan *plan;
    uint64_t all, up, dead, leaving; /* sets of nodes */
    bool replaces_dead;
    uint64_t base_weight;
    /* For each node, as after the moves that have begun or are ordered. */
    uint64_t load[PLANNER_NODES_MAX], room[PLANNER_NODES_MAX];
    uint32_t incoming[PLANNER_NODES_MAX];
    bool is_busy[SLOT_TABLE_SHARDS_MAX]; /* The shard gets no further order. */
};

/* ---- sets of nodes ---- */

static uint64_t bit(uint32_t at)
{
    return UINT64_C(1) << at;
}

static uint32_t count_of(uint64_t set)
{
    return (uint32_t)__builtin_popcountll(set);
}

static uint32_t next_node(uint64_t set, uint32_t from)
{
    return from == NOBODY || set >> from == 0 ? NOBODY
                                              : from + (uint32_t)__builtin_ctzll(set >> from);
}

static uint32_t count_zones(const struct planner_view *view, uint64_t set)
{
    uint64_t zones = 0;
    FOR_EACH_NODE(set, at)
        zones |= bit(view->nodes[at].zone);
    return count_of(zones);
}

static bool lacks_zones(const struct planner_view *view, uint64_t before, uint64_t after)
{
    return count_zones(view, after) < view->replicas &&
           count_zones(view, after) < count_zones(view, before);
}

/* A node above node-max-file is kept for its zone only while it is up. */
static uint64_t find_leaving_nodes(const struct planner_view *view)
{
    uint64_t staying = 0, leaving = 0;
    for (uint32_t at = 0; at < view->node_count; at++) {
        const struct planner_node *node = &view->nodes[at];
        if (node->is_leaving || (node->exceeds_node_max && node->contact != PLANNER_UP))
            leaving |= bit(at);
        else
            staying |= bit(at);
    }
    for (uint32_t at = view->node_count; at-- > 0;) {
        uint64_t rest = staying & ~bit(at);
        if (!view->nodes[at].exceeds_node_max ||
            (count_of(rest) >= view->replicas && lacks_zones(view, staying, rest)))
            continue;
        staying = rest;
        leaving |= bit(at);
    }
    return leaving;
}

bool planner_keeps_for_zone(const struct planner_view *view, uint32_t position)
{
    return view->nodes[position].exceeds_node_max &&
           (find_leaving_nodes(view) & bit(position)) == 0;
}

/* ---- loads ---- */

/* By the smallest disk, on which the number of replicas must not outweigh their data. The size of a
 * silent node may be unknown, and a leaving one gets no replicas. */
static uint64_t find_base_weight(const struct planner *planner)
{
    uint64_t weight = BASE_WEIGHT_MAX;
    FOR_EACH_NODE(planner->up & ~planner->leaving, at) {
        if (planner->view->nodes[at].capacity / BASE_WEIGHT_SHARE < weight)
            weight = planner->view->nodes[at].capacity / BASE_WEIGHT_SHARE;
    }
    return weight > BASE_WEIGHT_MIN ? weight : BASE_WEIGHT_MIN;
}

static uint64_t weight_of(const struct planner *planner, const struct planner_shard *shard)
{
    return shard->size + planner->base_weight;
}

/* A new replica also needs room for its compactions. */
static uint64_t room_for(const struct planner_shard *shard)
{
    return shard->size + shard->size / 4;
}

static double use_of(const struct planner *planner, uint32_t at, uint64_t added)
{
    return (double)(planner->load[at] + added) / (double)planner->view->nodes[at].capacity;
}

static void count_incoming(struct planner *planner, const struct planner_shard *shard, uint32_t at)
{
    planner->incoming[at]++;
    planner->room[at] -= room_for(shard) < planner->room[at] ? room_for(shard) : planner->room[at];
}

static void begin(struct planner *planner)
{
    const struct planner_view *view = planner->view;
    for (uint32_t at = 0; at < view->node_count; at++) {
        const struct planner_node *node = &view->nodes[at];
        ASSERT(node->capacity > 0 && node->zone < PLANNER_NODES_MAX);
        planner->all |= bit(at);
        planner->up |= node->contact == PLANNER_UP ? bit(at) : 0;
        planner->dead |= node->contact == PLANNER_DEAD ? bit(at) : 0;
        planner->room[at] = node->room;
    }
    planner->leaving = find_leaving_nodes(view);
    planner->base_weight = find_base_weight(planner);
    /* So many silent nodes are more likely cut off than dead, and their data may fit nowhere. */
    planner->replaces_dead = 4 * count_of(planner->all & ~planner->up) <= view->node_count;
    for (uint32_t id = 1; id < view->shard_count; id++) {
        const struct planner_shard *shard = &view->shards[id];
        FOR_EACH_NODE(shard->members, at)
            planner->load[at] += weight_of(planner, shard);
        FOR_EACH_NODE(shard->members & ~shard->voters, at)
            count_incoming(planner, shard, at);
        planner->is_busy[id] = !shard->has_leader || shard->is_splitting;
        planner->plan->is_waiting |= planner->is_busy[id] || shard->is_sweeping;
    }
}

static void note_obstacle(struct planner *planner, enum planner_obstacle kind, uint32_t shard,
                          uint64_t node)
{
    struct planner_plan *plan = planner->plan;
    if (plan->obstacle.kind != PLANNER_NO_OBSTACLE)
        return;
    plan->obstacle.kind = kind;
    plan->obstacle.shard = shard;
    plan->obstacle.node = node;
}

/* A shard without a majority cannot change its members. */
static void check_majority(struct planner *planner, uint32_t id)
{
    const struct planner_shard *shard = &planner->view->shards[id];
    uint32_t voters = count_of(shard->voters) + (shard->former_member != 0);
    if (!shard->has_leader && voters > 0 && 2 * count_of(shard->voters & planner->up) <= voters)
        note_obstacle(planner, PLANNER_NO_MAJORITY, id, 0);
}

static void add_order(struct planner *planner, uint32_t shard, uint64_t node, bool is_addition)
{
    struct planner_plan *plan = planner->plan;
    plan->orders[plan->order_count++] = (struct planner_order){shard, node, is_addition};
}

/* ---- 1. removals ---- */

/* Returns the member that is needed least: one that is silent or leaves, or else the fullest one of
 * those whose removal leaves most zones. */
static uint32_t choose_surplus(const struct planner *planner, uint64_t members)
{
    uint64_t unwanted = members & ~planner->up;
    if (unwanted == 0)
        unwanted = members & planner->leaving;
    uint32_t best = NOBODY, best_zones = 0;
    FOR_EACH_NODE(unwanted != 0 ? unwanted : members, at) {
        uint32_t zones = count_zones(planner->view, members & ~bit(at));
        if (best != NOBODY &&
            (zones < best_zones ||
             (zones == best_zones && use_of(planner, at, 0) <= use_of(planner, best, 0))))
            continue;
        best = at;
        best_zones = zones;
    }
    return best;
}

static uint32_t find_hopeless_learner(const struct planner *planner,
                                      const struct planner_shard *shard)
{
    FOR_EACH_NODE(shard->members & ~shard->voters, at) {
        const struct planner_node *node = &planner->view->nodes[at];
        if (node->contact != PLANNER_UP || (planner->leaving & bit(at)) != 0 || node->room == 0)
            return at;
    }
    return NOBODY;
}

static void continue_move(struct planner *planner, uint32_t id)
{
    const struct planner_view *view = planner->view;
    const struct planner_shard *shard = &view->shards[id];
    bool has_learner = shard->members != shard->voters;
    bool has_surplus = count_of(shard->members) > view->replicas;
    if (planner->is_busy[id] || (shard->former_member == 0 && !has_learner && !has_surplus))
        return;
    planner->is_busy[id] = true;
    planner->plan->move_count++;
    if (shard->former_member != 0) {
        add_order(planner, id, shard->former_member, false);
        return;
    }
    uint32_t at = find_hopeless_learner(planner, shard);
    bool is_due = at != NOBODY || !has_learner;
    if (at == NOBODY && has_surplus)
        at = choose_surplus(planner, shard->members);
    if (at == NOBODY)
        return;
    planner->load[at] -= weight_of(planner, shard);
    if (is_due)
        add_order(planner, id, view->nodes[at].id, false);
}

/* ---- additions ---- */

/* Returns the nodes that could get a replica of the shard, now or after their incoming replicas. */
static uint64_t find_candidates(const struct planner *planner, const struct planner_shard *shard,
                                uint64_t room)
{
    uint64_t candidates = 0;
    FOR_EACH_NODE(planner->up & ~planner->leaving & ~shard->members, at) {
        if (planner->view->nodes[at].is_ready && planner->room[at] > room)
            candidates |= bit(at);
    }
    return candidates;
}

/* Returns the emptiest one of the candidates that add most zones to `kept`, or NOBODY. */
static uint32_t choose_candidate(const struct planner *planner, uint64_t candidates, uint64_t kept,
                                 uint64_t weight)
{
    uint32_t best = NOBODY, best_zones = 0;
    FOR_EACH_NODE(candidates, at) {
        uint32_t zones = count_zones(planner->view, kept | bit(at));
        if (best != NOBODY &&
            (zones < best_zones ||
             (zones == best_zones && use_of(planner, at, weight) >= use_of(planner, best, weight))))
            continue;
        best = at;
        best_zones = zones;
    }
    return best;
}

/* The shard waits for a node that is busy, because another one would be a worse place. */
static void add_replica(struct planner *planner, uint32_t id, uint32_t at)
{
    const struct planner_shard *shard = &planner->view->shards[id];
    planner->is_busy[id] = true;
    planner->load[at] += weight_of(planner, shard);
    if (count_of(shard->members) >= planner->view->replicas)
        planner->load[choose_surplus(planner, shard->members | bit(at))] -=
            weight_of(planner, shard);
    bool is_repair = count_of(shard->members & ~planner->dead) < planner->view->replicas;
    if (planner->incoming[at] >= (is_repair ? PLANNER_INCOMING_MAX : 1)) {
        planner->plan->is_waiting = true;
        return;
    }
    count_incoming(planner, shard, at);
    planner->plan->move_count++;
    add_order(planner, id, planner->view->nodes[at].id, true);
}

static void explain_missing_replica(struct planner *planner, uint32_t id)
{
    const struct planner_shard *shard = &planner->view->shards[id];
    uint64_t others = planner->up & ~planner->leaving & ~shard->members;
    bool has_room = false;
    FOR_EACH_NODE(others, at)
        has_room |= planner->view->nodes[at].room > room_for(shard);
    if (has_room)
        planner->plan->is_waiting = true;
    else if (others != 0)
        note_obstacle(planner, PLANNER_NO_ROOM_FOR_REPLICA, id, 0);
    else if ((shard->members & (planner->leaving | planner->dead)) != 0)
        note_obstacle(planner, PLANNER_FEW_NODES, id, 0);
}

static uint64_t find_kept_members(const struct planner *planner, const struct planner_shard *shard)
{
    return shard->members & ~planner->leaving & ~(planner->replaces_dead ? planner->dead : 0);
}

/* 2. The shards with the fewest replicas come first. */
static void add_missing_replicas(struct planner *planner)
{
    const struct planner_view *view = planner->view;
    for (uint32_t count = 0; count < view->replicas; count++) {
        for (uint32_t id = 1; id < view->shard_count; id++) {
            const struct planner_shard *shard = &view->shards[id];
            uint64_t kept = find_kept_members(planner, shard);
            if ((kept & planner->dead) != 0)
                note_obstacle(planner, PLANNER_MANY_SILENT, id, 0);
            if (planner->is_busy[id] || count_of(kept) != count)
                continue;
            uint32_t at =
                choose_candidate(planner, find_candidates(planner, shard, room_for(shard)), kept,
                                 weight_of(planner, shard));
            if (at != NOBODY)
                add_replica(planner, id, at);
            else
                explain_missing_replica(planner, id);
        }
    }
}

/* An optional move waits for silent members, which would be removed in place of the intended one.
 */
static bool may_improve(const struct planner *planner, uint32_t id)
{
    const struct planner_shard *shard = &planner->view->shards[id];
    return !planner->is_busy[id] && !shard->is_sweeping &&
           (shard->members & (~planner->up | planner->leaving)) == 0 &&
           count_of(shard->members) == planner->view->replicas;
}

/* 3. */
static void add_missing_zone(struct planner *planner, uint32_t id)
{
    const struct planner_shard *shard = &planner->view->shards[id];
    uint32_t zones = count_zones(planner->view, shard->members);
    if (!may_improve(planner, id) || zones == planner->view->replicas)
        return;
    uint32_t at = choose_candidate(planner, find_candidates(planner, shard, 2 * shard->size),
                                   shard->members, weight_of(planner, shard));
    if (at != NOBODY && count_zones(planner->view, shard->members | bit(at)) > zones)
        add_replica(planner, id, at);
}

static double find_highest_use(const struct planner *planner, uint64_t nodes)
{
    double highest = 0;
    FOR_EACH_NODE(nodes, at)
        highest = use_of(planner, at, 0) > highest ? use_of(planner, at, 0) : highest;
    return highest;
}

/* Returns whether it is worthwhile to move this weight to the node from a disk of this use. */
static bool would_relieve(const struct planner *planner, uint32_t at, uint64_t weight, double use)
{
    return use_of(planner, at, weight + weight / 4) < use &&
           use_of(planner, at, 0) * IMBALANCE_MIN < use;
}

/* Returns the emptiest node that could relieve a member of the shard, or NOBODY. It must be nearer
 * to the use `lowest` than to that of this member. */
static uint32_t find_emptier_node(struct planner *planner, uint32_t id, double lowest)
{
    const struct planner_shard *shard = &planner->view->shards[id];
    uint64_t weight = weight_of(planner, shard);
    uint32_t best = NOBODY;
    if (!may_improve(planner, id))
        return NOBODY;
    double fullest = find_highest_use(planner, shard->members);
    FOR_EACH_NODE(find_candidates(planner, shard, 2 * shard->size), at) {
        if (!would_relieve(planner, at, weight, fullest)) /* choose_surplus costs more. */
            continue;
        planner->load[at] += weight;
        uint32_t from = choose_surplus(planner, shard->members | bit(at));
        planner->load[at] -= weight;
        double fuller = use_of(planner, from, 0), use = use_of(planner, at, 0);
        if (from != at && would_relieve(planner, at, weight, fuller) &&
            use - lowest <= fuller - use &&
            (best == NOBODY || use_of(planner, at, weight) < use_of(planner, best, weight)))
            best = at;
    }
    return best;
}

/* 5. While a new node is filled, the others differ for a moment, and should exchange nothing. */
static void add_replicas_on_emptier_nodes(struct planner *planner)
{
    double lowest = INFINITY;
    for (uint32_t id = 1; id < planner->view->shard_count; id++) {
        uint32_t at = find_emptier_node(planner, id, INFINITY);
        if (at != NOBODY && use_of(planner, at, 0) < lowest)
            lowest = use_of(planner, at, 0);
    }
    for (uint32_t id = 1; id < planner->view->shard_count && lowest < INFINITY; id++) {
        uint32_t at = find_emptier_node(planner, id, lowest);
        if (at != NOBODY)
            add_replica(planner, id, at);
    }
}

/* ---- 4. splits ---- */

static uint32_t count_slots(const struct planner_shard *shard)
{
    return shard->slots.last - shard->slots.first + 1U;
}

/* Both halves write their rows again before the shared files are freed. */
static bool has_room_for_split(struct planner *planner, uint32_t id)
{
    const struct planner_shard *shard = &planner->view->shards[id];
    FOR_EACH_NODE(shard->members & planner->up, at) {
        if (planner->room[at] <= shard->size) {
            note_obstacle(planner, PLANNER_NO_ROOM_FOR_SPLIT, id, planner->view->nodes[at].id);
            return false;
        }
    }
    return true;
}

/* Returns the largest of the shards that are too large. If there are too few shards, returns the
 * one with most slots. 0: none should split. */
static uint32_t choose_parent(struct planner *planner)
{
    const struct planner_view *view = planner->view;
    uint32_t holders = count_of(planner->all & ~planner->leaving), best = 0;
    bool needs_more = view->shard_count - 1 < holders * PLANNER_SHARDS_PER_NODE;
    uint64_t best_rank = 0;
    for (uint32_t id = 1; id < view->shard_count; id++) {
        const struct planner_shard *shard = &view->shards[id];
        bool is_large = shard->size > view->shard_size_max;
        uint64_t rank = is_large ? shard->size + UINT16_MAX : count_slots(shard);
        if (is_large && count_slots(shard) == 1)
            note_obstacle(planner, PLANNER_ONE_SLOT, id, 0);
        if ((is_large || needs_more) && count_slots(shard) > 1 && rank > best_rank &&
            has_room_for_split(planner, id)) {
            best = id;
            best_rank = rank;
        }
    }
    return best;
}

/* Shard 0 keeps only its first slot, because every node has this shard. Returns whether a split is
 * due or in progress. */
static bool plan_split(struct planner *planner)
{
    const struct planner_view *view = planner->view;
    struct planner_plan *plan = planner->plan;
    if (view->shard_count == SLOT_TABLE_SHARDS_MAX || view->shard_count == view->shards_max)
        return false;
    bool splits_first = count_slots(&view->shards[0]) > 1;
    uint32_t id = splits_first ? 0 : choose_parent(planner);
    if (id == 0 && !splits_first)
        return false;
    if (view->has_import) {
        note_obstacle(planner, PLANNER_IMPORT, id, 0);
        return false;
    }
    const struct planner_shard *shard = &view->shards[id];
    plan->is_waiting = true;
    /* The child would inherit the rows that the parent still has to sweep. So each of n shards
     * would sweep nearly all data, instead of log n halves. */
    bool awaits_sweep = shard->is_sweeping && shard->size > SMALL_SHARD_SIZE;
    plan->splits = !view->has_open_split && !planner->is_busy[id] && !awaits_sweep;
    plan->split_shard = id;
    plan->split_slot = (uint16_t)(shard->slots.first + (id == 0 ? 1 : count_slots(shard) / 2));
    return shard->has_leader;
}

void planner_plan(const struct planner_view *view, struct planner_plan *out)
{
    struct planner planner = {.view = view, .plan = out};
    *out = (struct planner_plan){.is_waiting = view->has_open_split};
    begin(&planner);
    for (uint32_t id = 1; id < view->shard_count; id++) {
        check_majority(&planner, id);
        continue_move(&planner, id);
    }
    add_missing_replicas(&planner);
    FOR_EACH_NODE(planner.all & ~planner.leaving, at) {
        if (view->nodes[at].exceeds_node_max)
            note_obstacle(&planner, PLANNER_FEW_ZONES, 0, view->nodes[at].id);
    }
    for (uint32_t id = 1; id < view->shard_count; id++)
        add_missing_zone(&planner, id);
    /* Smaller shards are better to move. */
    if (!plan_split(&planner))
        add_replicas_on_emptier_nodes(&planner);
}

/* ---- removing a node ---- */

static bool has_room_for_all(const struct planner_view *view, uint64_t staying)
{
    uint64_t held[PLANNER_NODES_MAX] = {0}, total = 0, needed = 0, available = 0;
    for (uint32_t id = 1; id < view->shard_count; id++) {
        const struct planner_shard *shard = &view->shards[id];
        uint32_t kept = count_of(shard->voters & staying);
        total += room_for(shard);
        needed += kept < view->replicas ? (view->replicas - kept) * room_for(shard) : 0;
        FOR_EACH_NODE(shard->voters, at)
            held[at] += room_for(shard);
    }
    /* A node takes each shard only once. */
    FOR_EACH_NODE(staying, at)
        available +=
            view->nodes[at].room < total - held[at] ? view->nodes[at].room : total - held[at];
    return available >= needed;
}

enum planner_obstacle planner_check_removal(const struct planner_view *view, uint32_t position)
{
    uint64_t all = view->node_count == PLANNER_NODES_MAX ? UINT64_MAX : bit(view->node_count) - 1;
    uint64_t before = all & ~find_leaving_nodes(view);
    uint64_t after = before & ~bit(position);
    if (after == before)
        return PLANNER_NO_OBSTACLE;
    if (count_of(after) < view->replicas)
        return PLANNER_FEW_NODES;
    if (lacks_zones(view, before, after))
        return PLANNER_FEW_ZONES;
    return has_room_for_all(view, after) ? PLANNER_NO_OBSTACLE : PLANNER_NO_ROOM_FOR_REPLICA;
}

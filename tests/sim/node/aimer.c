#include "aimer.h"

#include "cluster.h"
#include "base/codec/row_key.h"
#include "base/codec/rows.h"
#include "node/internal.h"
#include "raft/peers/peers.h"
#include "raft/group/internal.h"

_Static_assert((int)AIMER_SHARDS_MAX >= (int)CLUSTER_SHARDS_MAX, "a place for each shard");

enum {
    FAULT_US_MAX = 2500000,
    PAUSE_US_MAX = 1500000,
    /* Of a fault or a pause; a silent participant sends a query in 300 ms. */
    GENTLE_US_MAX = 800000,
    PATIENCE_US = 1000000,
    IDLE_US = 20000,
};

enum aimed_fault {
    AIMED_CRASH,
    AIMED_FREEZE,
    AIMED_ISOLATE,
    AIMED_DEPOSE, /* The node loses its quorum, but its transactions still reach the others. */
    AIMED_DELAY_COMMITS,
    AIMED_DELAY_MESSAGES,
    AIMED_RESET,
    AIMED_TRANSFER,
    AIMED_FAULTS,
};

static void draw_aim(struct aimer *aimer, struct prng *prng, uint64_t next_at_us)
{
    static const enum aimer_aim aims[] = {
        AIMER_LOCK, AIMER_IDLE_PARTICIPANT, AIMER_IDLE_PARTICIPANT, AIMER_ROW, AIMER_ROW,
        AIMER_ROW};
    aimer->next_at_us = next_at_us;
    aimer->aim = aims[prng_below(prng, COUNT_OF(aims))];
    aimer->row_kind = prng_below(prng, 3) == 0 ? ROW_KIND_DECISION : ROW_KIND_PREPARED;
    aimer->is_delete = prng_below(prng, aimer->row_kind == ROW_KIND_DECISION ? 5 : 2) == 0;
    aimer->is_applied = prng_below(prng, 3) == 0;
    if (aimer->is_gentle) /* No reply waits for the other steps. */
        aimer->is_delete = aimer->is_applied = false;
    memset(aimer->seen, 0xff, sizeof(aimer->seen));
}

void aimer_init(struct aimer *aimer, struct prng *prng, bool is_gentle)
{
    *aimer = (struct aimer){.is_drawn = true, .is_gentle = is_gentle};
    draw_aim(aimer, prng, 0);
}

static bool has_row(const struct aimer *aimer, const struct entry *entry)
{
    struct bytes rows = entry->kind == ENTRY_ROWS ? entry_rows(entry) : (struct bytes){0};
    struct row row;
    while (rows_next(&rows, &row) == ROWS_OK) {
        if (row.key.data[0] == aimer->row_kind && (row.op == ROW_DELETE) == aimer->is_delete)
            return true;
    }
    return false;
}

/* Returns whether the leader has taken the step since the last call. */
static bool takes_step(struct aimer *aimer, const struct node *node, uint32_t id)
{
    if (aimer->aim == AIMER_IDLE_PARTICIPANT)
        return auditor_finds_idle_participant(node, id, IDLE_US);
    struct shard *shard = node_shard(node, id);
    uint64_t before = aimer->seen[id];
    aimer->seen[id] = aimer->aim == AIMER_LOCK ? auditor_count_locks(node, id)
                      : aimer->is_applied      ? shard_applied_index(shard)
                                               : shard_last_index(shard);
    if (aimer->aim == AIMER_LOCK)
        return aimer->seen[id] > before;
    for (uint64_t index = aimer->seen[id]; index > before && index > shard->log.base; index--) {
        if (has_row(aimer, entry_log_at(&shard->log, index)))
            return true;
    }
    return false;
}

static void strike(struct cluster *cluster, enum aimed_fault fault, uint32_t shard, uint64_t us)
{
    struct prng *prng = &cluster->modes.prng;
    int node = cluster_leader(cluster, shard);
    if (node < 0)
        return;
    cluster_trace(cluster, "fault: kind %d is aimed at node %d, which leads shard %u, for %llu us",
                  (int)fault, node + 1, shard, (unsigned long long)us);
    switch (fault) {
    case AIMED_CRASH:
        cluster_crash(cluster, node, prng_below(prng, 2) == 0);
        break;
    case AIMED_FREEZE:
        cluster_freeze(cluster, node, us);
        break;
    case AIMED_ISOLATE:
        wires_isolate(&cluster->wires, node, -1, us);
        break;
    case AIMED_DEPOSE:
        wires_stall(&cluster->wires, node, PEERS_CONTROL, us);
        wires_stall(&cluster->wires, node, PEERS_APPEND, us);
        break;
    case AIMED_DELAY_COMMITS:
        wires_stall(&cluster->wires, node, PEERS_APPEND, us);
        if (prng_below(prng, 2) == 0) /* The prepared participants send queries meanwhile. */
            wires_reset(&cluster->wires, node, PEERS_FORWARD);
        break;
    case AIMED_DELAY_MESSAGES:
        wires_stall(&cluster->wires, node, PEERS_FORWARD, us);
        if (prng_below(prng, 2) == 0) /* The messages may arrive at a former leader. */
            cluster_transfer(cluster, (uint32_t)prng_below(prng, cluster->shards));
        break;
    case AIMED_RESET:
        wires_reset(&cluster->wires, node, PEERS_FORWARD);
        break;
    case AIMED_TRANSFER:
    case AIMED_FAULTS:
        cluster_transfer(cluster, shard);
        break;
    }
}

/* Both functions return the time until the next fault. `id` is the shard that has taken the
 * step. */
static uint64_t strike_hard(struct cluster *cluster, uint32_t id)
{
    struct prng *prng = &cluster->modes.prng;
    uint32_t shard = prng_below(prng, 2) == 0 ? id : (uint32_t)prng_below(prng, cluster->shards);
    uint64_t us = prng_below(prng, FAULT_US_MAX);
    strike(cluster, (enum aimed_fault)prng_below(prng, AIMED_FAULTS), shard, us);
    return prng_below(prng, us / 2 + PAUSE_US_MAX);
}

static uint64_t strike_gently(struct cluster *cluster, enum aimer_aim aim, uint32_t id)
{
    struct prng *prng = &cluster->modes.prng;
    uint64_t us = aim == AIMER_IDLE_PARTICIPANT ? 0 : prng_below(prng, GENTLE_US_MAX);
    if (aim == AIMER_IDLE_PARTICIPANT)
        strike(cluster, AIMED_TRANSFER, id, us);
    else if (aim == AIMER_ROW && prng_below(prng, 3) == 0)
        strike(cluster, AIMED_DELAY_COMMITS, id, us);
    else
        strike(cluster, AIMED_DELAY_MESSAGES, id, us);
    return us + prng_below(prng, GENTLE_US_MAX / 2);
}

void aimer_step(struct aimer *aimer, struct cluster *cluster)
{
    struct prng *prng = &cluster->modes.prng;
    if (!aimer->is_drawn || cluster->is_quiet || cluster->now_us < aimer->next_at_us)
        return;
    if (cluster->now_us > aimer->next_at_us + PATIENCE_US)
        draw_aim(aimer, prng, cluster->now_us);
    for (uint32_t id = 0; id < cluster->shards; id++) {
        int leader = cluster_leader(cluster, id);
        if (leader < 0 || id >= cluster_shard_count_at(cluster, leader) ||
            !takes_step(aimer, cluster->nodes[leader].world.node, id))
            continue;
        uint64_t pause_us =
            aimer->is_gentle ? strike_gently(cluster, aimer->aim, id) : strike_hard(cluster, id);
        draw_aim(aimer, prng, cluster->now_us + pause_us);
        return;
    }
}

/* The checks that moves.h lists. */
#include <stdio.h>

#include "cluster.h"
#include "node/internal.h"
#include "raft/core/internal.h"
#include "raft/group/internal.h"
#include "raft/group/remote.h"
#include "sim_disk.h"

/* ---- the member lists ---- */

static bool has_voter(const struct members *members, uint64_t node)
{
    const struct member *member = members_find(members, node);
    return member != NULL && member->is_voter;
}

static uint32_t count_voters(const struct members *members)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < members->count; i++)
        count += members->at[i].is_voter;
    return count;
}

static void trace_members(const struct cluster *cluster, uint32_t shard, const struct entry *entry,
                          const struct members *members)
{
    struct buf text = {0};
    for (const struct member *at = members->at; at < members->at + members->count; at++)
        buf_printf(&text, " %d%s", (int)at->node, at->is_voter ? "" : " (learner)");
    cluster_trace(cluster, "shard %u, entry %llu: members%.*s", shard,
                  (unsigned long long)entry->index, (int)text.size, (const char *)text.data);
    buf_free(&text);
}

void moves_note_entry(struct cluster *cluster, uint32_t shard, const struct entry *entry)
{
    const struct members *before = &cluster->facts[shard].members;
    struct members after;
    if (!cluster->moves.are_drawn || entry->kind != ENTRY_MEMBERS)
        return;
    bool is_good = members_decode(bytes_of(entry->payload, entry->size), &after);
    ASSERT(is_good);
    trace_members(cluster, shard, entry, &after);
    if (shard == 0)
        return;
    if (after.count > before->count && after.count > MOVES_REPLICAS + 1)
        cluster_violation(cluster, "shard %u grows to %u members", shard, after.count);
    for (int at = 0; at < cluster->node_count; at++) {
        bool was_voter = has_voter(before, (uint64_t)at + 1);
        bool is_voter = has_voter(&after, (uint64_t)at + 1);
        bool was_wiped = cluster->nodes[at].shelved_store_id != 0;
        if (was_voter && !is_voter && !was_wiped && count_voters(&after) < MOVES_REPLICAS)
            cluster_violation(cluster, "shard %u loses node %d, and keeps only %u voters", shard,
                              at + 1, count_voters(&after));
        cluster->moves.promotions += is_voter && !was_voter;
        cluster->moves.initialized[shard] |= (uint32_t)!is_voter << at;
    }
}

/* ---- L16 ---- */

static void check_rows_of_voter(struct cluster *cluster, int at, uint32_t id)
{
    const struct world *world = &cluster->nodes[at].world;
    const struct shard *shard = replicas_find(&world->node->replicas, id);
    if (shard != NULL && !shard_has_lost_rows(shard) && !shard_is_remote(shard)) {
        /* A restart may lose a clone while the log is empty. */
        if (shard_synced_index(shard) > shard_log_start(shard))
            cluster->moves.initialized[id] |= 1U << at;
        return;
    }
    if ((cluster->moves.initialized[id] >> at & 1) != 0 && world->lost_rows == 0 &&
        cluster_is_member(cluster, id, at) &&
        has_voter(&cluster->facts[id].members, (uint64_t)at + 1))
        cluster_violation(cluster, "L16: shard %u: node %d is a voter without rows", id, at + 1);
}

static bool keeps_vote(const struct moves_promises *now, const struct moves_promises *before)
{
    if (now->hard.term != before->hard.term)
        return now->hard.term > before->hard.term;
    return before->hard.vote == 0 || now->hard.vote == before->hard.vote;
}

static bool keeps_position(const struct moves_promises *now, const struct moves_promises *before)
{
    if (now->last_term != before->last_term)
        return now->last_term > before->last_term;
    return now->last_index >= before->last_index;
}

static void check_promises(struct cluster *cluster, int at, uint32_t id,
                           const struct moves_promises *now, const struct moves_promises *before)
{
    if (!keeps_vote(now, before))
        cluster_violation(cluster, "L16: shard %u: node %d forgets its term or its vote", id,
                          at + 1);
    if (!keeps_position(now, before))
        cluster_violation(
            cluster, "L16: shard %u: the log of node %d goes back from entry %llu to entry %llu",
            id, at + 1, (unsigned long long)before->last_index,
            (unsigned long long)now->last_index);
}

static void check_deletion(struct cluster *cluster, int at, uint32_t id)
{
    const struct cluster_node *node = &cluster->nodes[at];
    struct shard *shard = node_shard(node->world.node, id);
    struct moves_replica *replica = &cluster->moves.replicas[at][id];
    struct moves_promises now = {shard->raft->hard, shard_last_index(shard),
                                 shard_last_term(shard)};
    uint64_t deletions = shard_store_counters(shard).deletions;
    if (replica->store_id != node->store_id)
        *replica = (struct moves_replica){.store_id = node->store_id};
    if (replica->opens != node->world.opens)
        *replica = (struct moves_replica){
            .store_id = node->store_id, .opens = node->world.opens, .durable = replica->durable};
    check_promises(cluster, at, id, &now, &replica->durable);
    if (deletions > replica->deletions) {
        check_promises(cluster, at, id, &now, &replica->seen);
        if (shard_log_start(shard) > cluster->facts[id].last)
            cluster_violation(cluster, "L16: shard %u: node %d leaves at an uncommitted entry", id,
                              at + 1);
        cluster->moves.deletions++;
        replica->deleted =
            (struct moves_promises){now.hard, shard_log_start(shard), shard->raft->log.base_term};
    }
    if (replica->deleted.last_index != 0 && shard_log_reset_is_durable(shard)) {
        replica->durable = replica->deleted;
        replica->deleted = (struct moves_promises){.last_index = 0};
    }
    replica->deletions = deletions;
    replica->seen = now;
}

void moves_look_at(struct cluster *cluster, int node)
{
    for (uint32_t id = 1; cluster->moves.are_drawn && id < cluster->shards; id++) {
        check_rows_of_voter(cluster, node, id);
        if (id < cluster_shard_count_at(cluster, node))
            check_deletion(cluster, node, id);
    }
}

/* ---- the end ---- */

static bool has_published_rows(const struct world *world, uint32_t id)
{
    char path[128];
    (void)snprintf(path, sizeof(path), WORLD_DIR "/shard-%04u/CURRENT", id);
    return sim_disk_content(world->disk, path).size > 0;
}

static bool is_settled_at(const struct cluster *cluster, int at, uint32_t id)
{
    const struct cluster_node *node = &cluster->nodes[at];
    bool is_member = cluster_is_member(cluster, id, at);
    if (node->stays_down)
        return id == 0 || !is_member;
    if (id >= cluster_shard_count_at(cluster, at))
        return false;
    const struct shard *shard = node_shard(node->world.node, id);
    if (!is_member)
        return id > 0 && shard_has_lost_rows(shard) && !has_published_rows(&node->world, id);
    return has_voter(&cluster->facts[id].members, (uint64_t)at + 1) &&
           !shard_has_lost_rows(shard) && (id == 0 || node->world.config.holds_shards) &&
           !placement_is_drained(node->world.node->placement, (uint64_t)at + 1);
}

bool moves_are_settled(const struct cluster *cluster)
{
    for (uint32_t id = 0; id < cluster->shards; id++) {
        int members = 0;
        for (int at = 0; at < cluster->node_count; at++) {
            if (!is_settled_at(cluster, at, id))
                return false;
            members += cluster_is_member(cluster, id, at);
        }
        if (id > 0 &&
            (members != MOVES_REPLICAS || cluster->facts[id].members.count != MOVES_REPLICAS))
            return false;
    }
    return cluster->moves.is_reported_settled;
}

#include "ops/admin/durability.h"

#include "base/util/mem.h"
#include "exec/state/leader.h"
#include "exec/state/loan.h"

/* For each shard, the position is the newest entry that this node has executed, which includes all
 * earlier writes. */
void durability_capture(const struct cluster_state *cluster, uint64_t since_us, uint64_t written,
                        struct durable_point *out)
{
    uint32_t count = cluster->replicas->shard_count;
    *out = (struct durable_point){.indexes = mem_alloc(count * sizeof(uint64_t)),
                                  .shard_count = count};
    for (uint32_t id = 0; id < count; id++) {
        bool is_written = (written >> (id % 64) & 1) != 0;
        if (!is_written ||
            !loan_newest_executed_index(cluster->exec, id, since_us, &out->indexes[id]))
            out->indexes[id] = DURABLE_UNTOUCHED;
    }
}

/* The timeout may have passed in an earlier shard. An entry that is not applied would then count as
 * having no copy. Only a new leader may not have applied the writes of the client yet. */
void durability_capture_shard(const struct cluster_state *cluster, uint32_t shard,
                              struct durable_point *out)
{
    durability_capture(cluster, 0, 0, out);
    const struct shard *own = cluster_shard(cluster, shard);
    out->indexes[shard] = shard_may_execute(own) ? shard_applied_index(own) : shard_last_index(own);
}

/* True if all writes are applied on this node. Only then is it certain that they are committed. */
static bool are_writes_applied(const struct cluster_state *cluster,
                               const struct durable_point *point)
{
    for (uint32_t id = 0; id < point->shard_count; id++) {
        if (point->indexes[id] != DURABLE_UNTOUCHED &&
            point->indexes[id] > shard_applied_index(cluster_shard(cluster, id)))
            return false;
    }
    return true;
}

/* True if another node leads the shard. False during an election, because this node may win it. */
static bool has_other_leader_now(const struct cluster_state *cluster, uint32_t id)
{
    return shard_lead_term(cluster_shard(cluster, id)) == 0 &&
           !leader_is_awaited_for(cluster->exec, id);
}

/* True if another node leads a shard that the connection wrote to. If the connection wrote nothing,
 * true if this node leads no shard. */
static bool other_node_leads_written_shard(const struct cluster_state *cluster,
                                           const struct durable_point *point)
{
    uint32_t written = 0, other = 0, other_written = 0;
    for (uint32_t id = 0; id < point->shard_count; id++) {
        bool is_written = point->indexes[id] != DURABLE_UNTOUCHED;
        bool has_other_leader = has_other_leader_now(cluster, id);
        written += is_written;
        other += has_other_leader;
        other_written += is_written && has_other_leader;
    }
    return written == 0 ? other == point->shard_count : other_written > 0;
}

/* Returns the number of voters. Learners are not included, because they are not part of a quorum
 * and may be removed at any time. */
static uint32_t count_voters(const struct shard *shard)
{
    const struct members *members = shard_members(shard);
    uint32_t voters = 0;
    for (uint32_t i = 0; i < members->count; i++)
        voters += members->at[i].is_voter;
    return voters;
}

/* Returns how many other voters have the entry in their logs. */
static uint32_t count_other_copies(struct shard *shard, uint64_t index)
{
    /* Only an applied entry is certain to be on a majority of the voters. */
    ASSERT(index == DURABLE_UNTOUCHED || index <= shard_applied_index(shard));
    struct raft_peer_status peers[RAFT_MEMBERS_MAX];
    uint32_t voters = count_voters(shard);
    if (index == DURABLE_UNTOUCHED)
        return voters == 0 ? 0 : voters - 1;
    /* If another node is the leader now, the exact number is unknown. But a committed entry is on a
     * majority of the voters, which may include this node. */
    if (index == 0 || !shard_may_execute(shard))
        return voters / 2;
    size_t count = shard_peers(shard, peers);
    uint32_t others = 0;
    for (size_t i = 0; i < count; i++)
        others += peers[i].is_voter && peers[i].match >= index;
    return others;
}

/* Returns the number of the newest log batch that has entries. All applied entries are in this
 * batch or in earlier ones, because an entry is added to a batch before it can be committed. */
static uint64_t newest_filled_batch(const struct wal *wal)
{
    ASSERT(wal_collecting_batch(wal) > 0);
    return wal_collecting_batch(wal) - (wal_collected_bytes(wal) == 0);
}

/* The number of other voters is the lowest of all shards, because a client waits for all its
 * writes together. */
struct durable_state durability_check(const struct cluster_state *cluster,
                                      struct durable_point *point)
{
    bool has_other_leader = other_node_leads_written_shard(cluster, point);
    if (!are_writes_applied(cluster, point))
        return (struct durable_state){.is_led_elsewhere = has_other_leader};
    /* The first call stores the number of the batch. Otherwise each later call would also wait for
     * the newer writes of other clients. */
    if (point->log_batch == 0)
        point->log_batch = newest_filled_batch(cluster->wal);
    ASSERT(point->log_batch <= wal_collecting_batch(cluster->wal));
    uint32_t others = UINT32_MAX;
    for (uint32_t id = 0; id < point->shard_count; id++) {
        if (id > 0 && count_voters(cluster_shard(cluster, id)) == 0) /* They are unknown. */
            continue;
        uint32_t here = count_other_copies(cluster_shard(cluster, id), point->indexes[id]);
        others = here < others ? here : others;
    }
    ASSERT(others <= RAFT_MEMBERS_MAX);
    return (struct durable_state){
        .is_led_elsewhere = has_other_leader,
        .is_applied = true,
        .is_synced = wal_synced_batch(cluster->wal) >= point->log_batch,
        .others = others,
    };
}

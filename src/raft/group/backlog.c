/* The limit for the backlogs of all shards of a follower together (L12).
 *
 * One large entry may exceed the limit of its shard many times. Leaders propose such entries one
 * after the other, but at the pace of their own disks. So a slower follower would collect one in
 * each shard. It first delays applying them, because the row buffer needs up to eight times the
 * size of short rows. Only later does it refuse them, because the leader must then send them again.
 *
 * An entry waits only for rows that will be flushed without it, and without any other node. So
 * uncommitted entries do not count, nor do shards that cannot apply. A small entry waits only
 * behind a large one of its own shard. */
#include "raft/group/internal.h"

enum { APPLIED_SHARE = 8 };

/* After a snapshot has replaced the rows, they are ahead of the log until this is reset. */
static bool can_apply(const struct shard *shard)
{
    uint64_t commit = shard_commit_index(shard);
    return !shard->is_frozen && !shard_has_lost_rows(shard) &&
           shard_applied_index(shard) <= commit && commit <= entry_log_last(&shard->log);
}

static uint64_t committed_bytes(const struct shard *shard)
{
    return shard_log_bytes_above(shard, shard_flushed_index(shard)) -
           shard_log_bytes_above(shard, shard_commit_index(shard));
}

static uint64_t applied_bytes(const struct shard *shard)
{
    uint64_t size = store_buffered_bytes(shard->fsm.store);
    if (store_has_preparation(shard->fsm.store))
        size += entry_log_at(&shard->log, shard_applied_index(shard) + 1)->size;
    return size;
}

static uint64_t excess_of_other_shards(const struct shard *shard,
                                       uint64_t (*measure)(const struct shard *))
{
    const struct replicas *replicas = shard->active_set->replicas;
    uint64_t excess = 0;
    REPLICAS_FOR_EACH(replicas, id) {
        const struct shard *other = replicas_get(replicas, id);
        if (other == shard || !can_apply(other))
            continue;
        uint64_t size = measure(other);
        excess += size > other->apply_backlog_max ? size - other->apply_backlog_max : 0;
    }
    return excess;
}

/* Returns the excess of the other shards above which such an entry waits; 0: it never waits. */
static uint64_t excess_max_for(const struct shard *shard, uint64_t entry_size)
{
    if (shard->active_set == NULL || entry_size <= shard->apply_backlog_max)
        return 0;
    return shard->active_set->replicas->backlog_excess_max;
}

bool shard_must_delay_large_entry(const struct shard *shard, uint64_t size)
{
    uint64_t max = excess_max_for(shard, size);
    return max != 0 && excess_of_other_shards(shard, applied_bytes) > max / APPLIED_SHARE;
}

bool shard_must_refuse_large_entry(const struct shard *shard, uint64_t size)
{
    uint64_t max = excess_max_for(shard, size);
    return max != 0 && excess_of_other_shards(shard, committed_bytes) > max;
}

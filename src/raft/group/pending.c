/* The batches of the WAL that have entries or votes of this shard, and are not synced yet. */
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "raft/group/internal.h"

static void grow_pending(struct shard *shard)
{
    uint64_t capacity = (shard->pending_mask + 1) * 2;
    struct shard_pending *grown = mem_alloc(capacity * sizeof(*grown));
    for (uint64_t at = shard->pending_from; at < shard->pending_to; at++)
        grown[at & (capacity - 1)] = shard->pending[at & shard->pending_mask];
    mem_free(shard->pending);
    shard->pending = grown;
    shard->pending_mask = capacity - 1;
}

/* Records what the next WAL batch contains for this shard, so that shard_acknowledge_durable can
 * report it to the Raft core later. */
void shard_record_wal_batch(struct shard *shard, uint64_t index, struct raft_mark mark,
                            bool is_log_reset)
{
    uint64_t batch = wal_collecting_batch(shard->wal);
    ASSERT(index <= entry_log_last(&shard->log));
    if (shard->pending_to - shard->pending_from > shard->pending_mask)
        grow_pending(shard);
    ASSERT(shard->pending_to == shard->pending_from ||
           shard->pending[(shard->pending_to - 1) & shard->pending_mask].batch <= batch);
    shard->pending[shard->pending_to++ & shard->pending_mask] = (struct shard_pending){
        .batch = batch, .index = index, .mark = mark, .is_log_reset = is_log_reset};
}

/* Call this function when the entries from `first` on were removed from the log. WAL batches in
 * progress may still contain these old entries. When such a batch is synced, new entries with the
 * same indexes must not count as synced. */
void shard_note_truncation(struct shard *shard, uint64_t first)
{
    ASSERT(first == 0 || first > shard->compaction.base.index);
    uint64_t last = first == 0 ? 0 : first - 1;
    for (uint64_t at = shard->pending_from; at < shard->pending_to; at++) {
        struct shard_pending *pending = &shard->pending[at & shard->pending_mask];
        if (pending->index > last)
            pending->index = last;
    }
    if (shard->synced_index > last && !NODE_MUTANT(truncation_keeps_synced))
        shard->synced_index = last;
}

void shard_await_log_reset(struct shard *shard)
{
    shard_note_truncation(shard, 0);
    shard->reset_batch = wal_collecting_batch(shard->wal);
    shard_record_wal_batch(shard, shard->log.base, (struct raft_mark){0}, true);
}

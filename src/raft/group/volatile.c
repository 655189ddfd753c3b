/* What a shard with a volatile log needs in addition (raft/EPOCHS.md). */
#include "raft/group/internal.h"
#include "raft/wal/journal.h"

bool shard_has_lost_memory(const struct shard *shard)
{
    return raft_has_lost_memory(shard->raft);
}

bool shard_needs_new_epoch(const struct shard *shard, uint64_t wait_us)
{
    return raft_needs_new_epoch(shard->raft, wait_us);
}

void shard_enter_new_epoch(struct shard *shard)
{
    raft_enter_new_epoch(shard->raft);
    shard_request_turn(shard);
}

void shard_append_journal_position(struct shard *shard, struct buf *out)
{
    struct journal *journal = wal_journal(shard->wal);
    if (journal == NULL)
        return;
    journal_fold(journal, shard->id, store_flushed_index(shard->fsm.store));
    journal_append_position(journal, shard->id, out);
}

bool shard_accepts_journal_position(const struct shard *shard, struct bytes position)
{
    return wal_journal(shard->wal) == NULL ? position.size == 0
                                           : journal_position_is_valid(position);
}

void shard_adopt_journal_position(struct shard *shard, struct bytes position, struct bytes rows)
{
    if (wal_journal(shard->wal) != NULL)
        journal_stage_snapshot(wal_journal(shard->wal), shard->id, position, rows);
}

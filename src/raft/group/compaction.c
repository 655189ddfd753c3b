/* After each flush, the shard writes a new flushed index and then a new log start into the
 * write-ahead log. Each step is durable before the next one begins (L3).
 *
 *   NONE --index written--> WRITTEN --index synced, base written--> BASED --base synced--> NONE
 *
 * LevelDB has all rows up to the flushed index. The *logged* flushed index is the last one that is
 * durable in the log. The base is the log start: entries up to it are no longer needed. The entries
 * between the base and the logged flushed index are the tail, which the log keeps for slow
 * followers. While the archive is on, both also wait until it has synced the entries. */
#include "base/util/mutants.h"
#include "base/util/steps.h"
#include "raft/group/internal.h"

enum {
    /* One turn frees at most COMPACT_MIN entries, or a 64th of all entries that are no longer
     * needed, whichever is more. But it stops after COMPACT_SIZE_MAX bytes. */
    COMPACT_MIN = 4096,
    COMPACT_TURNS = 64,
    COMPACT_SIZE_MAX = 8 << 20,
};

/* ---- the flushed index ---- */

static bool write_flushed_index(struct shard *shard)
{
    ASSERT(shard->compaction.state == COMPACTION_NONE);
    struct store_meta flushed = NODE_MUTANT(mark_before_flush) ? store_applied(shard->fsm.store)
                                                               : store_flushed(shard->fsm.store);
    if (flushed.applied_index <= shard->compaction.logged_flushed.index ||
        flushed.applied_index > shard->compaction.archived_index)
        return false;
    ASSERT(flushed.applied_index <= entry_log_last(&shard->log) && flushed.applied_term > 0);
    shard->compaction.next_flushed =
        (struct wal_position){flushed.applied_index, flushed.applied_term};
    DURABLE_STEP_VOID(flushed_index_put,
                      wal_put_flushed_index(shard->wal, shard->id, shard->compaction.next_flushed,
                                            flushed.members));
    shard->compaction.batch = wal_collecting_batch(shard->wal);
    shard->compaction.state = COMPACTION_WRITTEN;
    return true;
}

bool shard_flushed_index_is_logged(const struct shard *shard)
{
    return shard->compaction.state == COMPACTION_NONE &&
           store_flushed_index(shard->fsm.store) <= shard->compaction.logged_flushed.index;
}

/* ---- the base ---- */

static bool must_keep_tail(const struct shard *shard)
{
    return shard->members.count > 1 && shard->tail_max > 0;
}

/* Returns the index after which the log must keep its entries. This is the logged flushed index, or
 * a lower index if the log keeps a tail. A slow follower can receive its missing entries from the
 * tail, and needs no snapshot. */
static uint64_t find_tail_begin(const struct shard *shard)
{
    ASSERT(shard->compaction.logged_flushed.index <= entry_log_last(&shard->log));
    if (!must_keep_tail(shard))
        return shard->compaction.logged_flushed.index;
    return entry_log_find_tail(&shard->log, shard->compaction.logged_flushed.index,
                               shard->tail_max);
}

/* Moves the log start on disk. The tail is kept on disk as well. Otherwise a follower that lacks
 * one entry would need a snapshot after each restart of the other members. The tail is shorter if
 * it would keep additional segments on disk. */
static void write_log_start(struct shard *shard)
{
    ASSERT(shard->compaction.state == COMPACTION_NONE);
    /* L3: the logged flushed index is durable. */
    ASSERT(wal_synced_batch(shard->wal) >= shard->compaction.batch);
    uint64_t least = wal_log_start_for_newest_segments(shard->wal, shard->id);
    uint64_t index = find_tail_begin(shard);
    index = index > least ? index : least;
    index = index < shard->compaction.logged_flushed.index ? index
                                                           : shard->compaction.logged_flushed.index;
    index = index < shard->compaction.archived_index ? index : shard->compaction.archived_index;
    if (index <= shard->compaction.base.index)
        return;
    shard->compaction.basing = (struct wal_position){index, raft_term_at(shard->raft, index)};
    ASSERT(shard->compaction.basing.index <= shard->compaction.logged_flushed.index &&
           shard->compaction.basing.term > 0);
    DURABLE_STEP_VOID(base_put, wal_put_base(shard->wal, shard->id, shard->compaction.basing));
    shard->compaction.batch = wal_collecting_batch(shard->wal);
    shard->compaction.state = COMPACTION_BASED;
}

/* True if this shard keeps an old log segment, which would also keep all later segments of other
 * shards on disk. An idle shard has entries below its logged flushed index if it keeps a tail, or
 * if the process ended after the logged flushed index and before the log start were written. A
 * shard with lost rows still needs its entries, so its log start does not move. */
static bool keeps_old_segment(const struct shard *shard)
{
    ASSERT(shard->compaction.base.index <= shard->compaction.logged_flushed.index);
    return shard->compaction.base.index < shard->compaction.logged_flushed.index &&
           !shard_has_lost_rows(shard) &&
           wal_log_start_for_newest_segments(shard->wal, shard->id) > shard->compaction.base.index;
}

/* ---- the log in memory ---- */

/* Sets the index up to which entries may leave memory. Memory keeps at least the entries that the
 * disk keeps, and the entries after a snapshot that is being sent. */
static void set_compaction_limit(struct shard *shard)
{
    uint64_t through = find_tail_begin(shard);
    through = through < shard->compaction.base.index ? through : shard->compaction.base.index;
    if (shard->pin_index != 0 && shard->pin_index < through)
        through = shard->pin_index;
    ASSERT(through <= shard->compaction.base.index);
    shard->compaction.compact_to = through;
}

void shard_keep_log_above(struct shard *shard, uint64_t index)
{
    ASSERT(index <= entry_log_last(&shard->log));
    shard->pin_index = index;
    set_compaction_limit(shard);
    shard_request_turn(shard);
}

void shard_keep_log_for_archive(struct shard *shard, uint64_t index)
{
    shard->compaction.archived_index = index;
}

/* Returns the index up to which this turn frees entries. After a long snapshot transfer a million
 * entries may have to be freed one by one, so each turn frees only a part of them. */
static uint64_t choose_last_entry_to_free(const struct entry_log *log, uint64_t through)
{
    ASSERT(through >= log->base && through <= log->last);
    uint64_t left = through - log->base;
    uint64_t share = left / COMPACT_TURNS > COMPACT_MIN ? left / COMPACT_TURNS : COMPACT_MIN;
    uint64_t count = left < share ? left : share;
    /* Freeing large entries takes longer. */
    while (count > 1 && entry_log_bytes(log, log->base, log->base + count) > COMPACT_SIZE_MAX)
        count /= 2;
    return log->base + count;
}

static void free_compacted_entries(struct shard *shard)
{
    ASSERT(shard->compaction.compact_to <= entry_log_last(&shard->log));
    /* memory keeps all entries that the disk keeps */
    ASSERT(shard->compaction.compact_to <= shard->compaction.base.index);
    struct entry_log *log = &shard->log, *replaced = &shard->replaced;
    uint64_t limit = shard->compaction.compact_to < shard->compaction.archived_index
                         ? shard->compaction.compact_to
                         : shard->compaction.archived_index;
    if (limit > log->base) {
        uint64_t through = choose_last_entry_to_free(log, limit);
        raft_note_compacted(shard->raft, through);
        entry_log_compact(log, through);
    }
    if (replaced->last > replaced->base)
        entry_log_compact(replaced, choose_last_entry_to_free(replaced, replaced->last));
}

/* ---- one step ---- */

static void advance_flushed_index(struct shard *shard)
{
    ASSERT(shard->compaction.state == COMPACTION_WRITTEN);
    ASSERT(wal_synced_batch(shard->wal) >= shard->compaction.batch);
    /* L3: the logged flushed index never decreases. */
    ASSERT(shard->compaction.next_flushed.index > shard->compaction.logged_flushed.index);
    shard->compaction.logged_flushed = shard->compaction.next_flushed;
    shard->compaction.state = COMPACTION_NONE;
    set_compaction_limit(shard);
}

static void advance_log_start(struct shard *shard)
{
    ASSERT(shard->compaction.state == COMPACTION_BASED);
    ASSERT(wal_synced_batch(shard->wal) >= shard->compaction.batch);
    ASSERT(shard->compaction.basing.index > shard->compaction.base.index &&
           shard->compaction.basing.index <= shard->compaction.logged_flushed.index);
    shard->compaction.base = shard->compaction.basing;
    shard->compaction.state = COMPACTION_NONE;
    set_compaction_limit(shard);
}

static void continue_compaction_steps(struct shard *shard)
{
    ASSERT(shard->compaction.batch <= wal_collecting_batch(shard->wal));
    if (shard->compaction.state != COMPACTION_NONE &&
        wal_synced_batch(shard->wal) < shard->compaction.batch)
        return;
    switch (shard->compaction.state) {
    case COMPACTION_NONE:
        if (!write_flushed_index(shard) && keeps_old_segment(shard))
            write_log_start(shard);
        break;
    case COMPACTION_WRITTEN:
        DURABLE_STEP_VOID(flushed_index_noted, advance_flushed_index(shard));
        write_log_start(shard);
        break;
    case COMPACTION_BASED:
        DURABLE_STEP_VOID(base_noted, advance_log_start(shard));
        break;
    }
}

bool shard_has_due_compaction(const struct shard *shard)
{
    const struct shard_compaction *compaction = &shard->compaction;
    return (compaction->state == COMPACTION_NONE && !shard_flushed_index_is_logged(shard)) ||
           compaction->compact_to > shard->log.base || shard->replaced.last > shard->replaced.base;
}

void shard_continue_compaction(struct shard *shard)
{
    continue_compaction_steps(shard);
    free_compacted_entries(shard);
}

/* The work of a shard in each turn. Entries and votes from the Raft core are written to the log and
 * acknowledged to the Raft core when they are durable. Committed entries are applied, and their
 * rows are flushed to LevelDB. */
#include "base/codec/txn_history.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "base/util/steps.h"
#include "raft/group/internal.h"
#include "raft/group/remote.h"

uint64_t shard_own_node_id(const struct shard *shard)
{
    return shard->node_id;
}

uint32_t shard_id(const struct shard *shard)
{
    return shard->id;
}

/* True if the own split entry is committed, and all entries before it are applied. */
static bool must_end_term_for_split(const struct shard *shard)
{
    return shard_has_proposed_split(shard) && !shard->own_split.is_term_ending &&
           shard_applied_index(shard) + 1 == shard->own_split.index &&
           shard_commit_index(shard) >= shard->own_split.index;
}

void shard_tick(struct shard *shard, uint64_t boot_us)
{
    if (must_end_term_for_split(shard)) {
        shard->own_split.is_term_ending = true;
        raft_campaign_now(shard->raft);
    }
    if (!shard->is_frozen)
        raft_tick(shard->raft, boot_us);
}

uint64_t shard_deadline_us(const struct shard *shard)
{
    if (shard->is_frozen)
        return UINT64_MAX; /* the end of the import job will wake the event loop */
    bool is_now = raft_has_output(shard->raft) || must_end_term_for_split(shard);
    if (is_now)
        return 0;
    /* A node that is no member does not campaign, so the periodic scan suffices for its timer. */
    return shard_is_elsewhere(shard) ? UINT64_MAX : raft_deadline(shard->raft);
}

/* ---- storing ---- */

/* Creates the entry for a no-op that the Raft core has in its log already. */
static void add_noop(struct shard *shard, uint64_t index)
{
    ASSERT(raft_role(shard->raft) == RAFT_LEADER && raft_term_now(shard->raft) == shard->lead_term);
    struct entry *entry = entry_new(ENTRY_NOOP, NULL, 0);
    entry->index = index;
    entry->term = shard->lead_term;
    entry_log_append(&shard->log, entry);
}

/* Starts a new, empty log after the snapshot's index, because a snapshot has replaced the rows. */
static void reset_log(struct shard *shard)
{
    struct store_meta applied = store_applied(shard->fsm.store);
    ASSERT(raft_base_index(shard->raft) == applied.applied_index);
    /* L3: the logged flushed index never decreases. */
    ASSERT(applied.applied_index >= shard->compaction.logged_flushed.index);
    entry_log_fini(&shard->replaced);
    shard->replaced = shard->log;
    entry_log_init(&shard->log, applied.applied_index);
    entry_log_set_base_stamp(&shard->log, applied.stamp_us);
    shard->compaction.logged_flushed =
        (struct wal_position){applied.applied_index, applied.applied_term};
    shard->compaction.base = shard->compaction.logged_flushed;
    shard->compaction.state = COMPACTION_NONE;
    shard->compaction.compact_to = applied.applied_index;
    if (!NODE_MUTANT(install_keeps_log))
        DURABLE_STEP_VOID(reset_put,
                          wal_put_reset(shard->wal, shard->id, shard->compaction.logged_flushed,
                                        applied.members));
    shard_await_log_reset(shard);
}

/* Writes term and vote to the log. If a node lost them in a crash, it could vote twice in one
 * term. */
static void put_hard_state(struct shard *shard, const struct raft_ready *ready)
{
    struct wal_hard_state hard = {.term = ready->hard.term, .vote = ready->hard.vote};
    ASSERT(hard.term > 0);
    DURABLE_STEP_VOID(hard_state_put, wal_put_hard_state(shard->wal, shard->id, hard));
}

/* Returns whether another shard will rely on the entry, so that it must survive a power cut of all
 * members (L13). A single node needs no sync, because its one log keeps the order of all shards. */
static bool must_outlast_power_cut(const struct shard *shard, const struct entry *entry)
{
    if (entry->kind == ENTRY_ROWS && rows_are_split(entry_rows(entry)))
        return true;
    if (wal_sync_mode(shard->wal) == WAL_SYNC_ALWAYS || wal_journal(shard->wal) != NULL ||
        wal_group_count(shard->wal) == 1 || shard->members.count == 1 ||
        entry->kind != ENTRY_ROWS || NODE_MUTANT(outages_lose_steps_of_transactions))
        return false;
    struct bytes rest = entry_rows(entry);
    for (struct txn_change change; txn_change_next(&rest, &change);) {
        if (change.kind != TXN_PARTICIPANT_ABORTED && change.kind != TXN_DECISION_DELETED)
            return true;
    }
    return false;
}

/* Appends an entry to the WAL. Writing a configuration is a separate durable step
 * (base/util/steps.h), so that the crash tests can stop a node before and after it. */
static void append_entry(struct shard *shard, struct entry *entry)
{
    ASSERT(entry->term > 0 && entry->index > shard->compaction.base.index);
    ASSERT(entry->term <= raft_term_now(shard->raft));
    if (entry->kind == ENTRY_MEMBERS)
        DURABLE_STEP_VOID(members_put, wal_append(shard->wal, shard->id, entry));
    else
        wal_append(shard->wal, shard->id, entry);
    if (must_outlast_power_cut(shard, entry))
        wal_sync_collecting_batch(shard->wal);
}

/* Writes the output of the Raft core to the WAL. Recovery requires this order: the vote, then the
 * reset of the log, then new entries. */
static void write_output_to_wal(struct shard *shard, const struct raft_ready *ready)
{
    if (ready->hard_state_changed)
        put_hard_state(shard, ready);
    if (ready->log_was_reset)
        reset_log(shard);
    /* This log and that of the Raft core must end with the same entry. */
    ASSERT(entry_log_last(&shard->log) == ready->store_last);
    for (uint64_t index = ready->store_first; index <= ready->store_last; index++)
        append_entry(shard, entry_log_at(&shard->log, index));
    if (ready->must_store)
        shard_record_wal_batch(shard, ready->store_last, ready->mark, false);
}

bool shard_next_raft_output(struct shard *shard, uint64_t boot_us, struct raft_ready *out)
{
    if (shard->is_frozen || !raft_has_output(shard->raft))
        return false;
    raft_ready(shard->raft, boot_us, out);
    ASSERT(out->reads_confirmed >= shard->reads_confirmed);
    shard->reads_confirmed = out->reads_confirmed;
    if (out->leader != 0)
        shard->last_leader = out->leader;
    if (out->role_changed)
        shard->lead_term = out->role == RAFT_LEADER ? out->term : 0;
    ASSERT(out->role != RAFT_LEADER || shard->lead_term == out->term);
    if (out->role_changed || out->hard_state_changed || out->install_count > 0 ||
        raft_needs_new_epoch(shard->raft, 0) || shard_needs_padding(shard))
        shard_request_turn(shard);
    if (out->must_store)
        active_set_activate(shard->active_set, shard->id);
    if (out->noop != 0)
        add_noop(shard, out->noop);
    return true;
}

void shard_write_raft_output(struct shard *shard, const struct raft_ready *ready)
{
    ASSERT(!shard->is_frozen);
    write_output_to_wal(shard, ready);
    raft_advance(shard->raft);
}

struct entry *const *shard_get_entries(struct shard *shard, uint64_t first, uint32_t count,
                                       struct entry **scratch)
{
    ASSERT(first > shard->log.base);
    for (uint32_t i = 0; i < count; i++)
        scratch[i] = entry_log_at(&shard->log, first + i);
    return scratch;
}

uint64_t shard_stamp_at_us(const struct shard *shard, uint64_t index)
{
    return entry_log_stamp_us(&shard->log, index);
}

/* ---- acknowledging ---- */

static void report_stored_batches(struct shard *shard, uint64_t boot_us)
{
    uint64_t promised = NODE_MUTANT(promise_before_sync) ? wal_collecting_batch(shard->wal)
                                                         : wal_promised_batch(shard->wal);
    ASSERT(shard->pending_from <= shard->promised_to && shard->promised_to <= shard->pending_to);
    while (shard->promised_to < shard->pending_to) {
        const struct shard_pending *pending =
            &shard->pending[shard->promised_to & shard->pending_mask];
        if (pending->batch > promised)
            break;
        if (!pending->is_log_reset)
            DURABLE_STEP_VOID(stored_reported,
                              raft_note_stored(shard->raft, boot_us, &pending->mark));
        shard->promised_to++;
    }
}

/* Updates the index of the last synced entry, up to which LevelDB may receive rows. With
 * appendfsync everysec or no, entries are acknowledged to the Raft core before they are synced. */
static void update_synced_index(struct shard *shard)
{
    uint64_t synced = wal_synced_batch(shard->wal);
    while (shard->pending_from < shard->promised_to) {
        const struct shard_pending *pending =
            &shard->pending[shard->pending_from & shard->pending_mask];
        if (pending->batch > synced)
            break;
        if (pending->index > shard->synced_index)
            shard->synced_index = pending->index;
        shard->pending_from++;
    }
    ASSERT(shard->synced_index <= entry_log_last(&shard->log) ||
           NODE_MUTANT(truncation_keeps_synced));
}

void shard_acknowledge_durable(struct shard *shard, uint64_t boot_us)
{
    report_stored_batches(shard, boot_us);
    update_synced_index(shard);
    shard_continue_compaction(shard);
}

/* ---- applying ---- */

void shard_set_helper(struct shard *shard, struct worker *worker, size_t rows_max)
{
    shard->helper = worker;
    store_set_small_rows_max(shard->fsm.store, rows_max);
}

/* Keeps the newest time of all applied entries, so that the next entry does not get an earlier time
 * (L10). After a restart, replayed entries may have later times than LevelDB, and the wall clock
 * may have been set back. */
static void keep_newest_time(struct shard *shard, const struct entry *entry)
{
    ASSERT(entry->index == shard_applied_index(shard) + 1);
    if (entry->kind == ENTRY_ROWS && entry_stamp_us(entry) > shard->stamp_us &&
        !NODE_MUTANT(stamps_start_at_flushed))
        shard->stamp_us = entry_stamp_us(entry);
}

void shard_set_apply_backlog_max(struct shard *shard, uint64_t size)
{
    if (size < shard->apply_backlog_max &&
        shard->lowered_at <= shard->compaction.logged_flushed.index)
        shard->lowered_at = shard_applied_index(shard);
    shard->apply_backlog_max = size;
}

/* True if this follower must stop applying until LevelDB has caught up. A leader never stops,
 * because it reserved the space when it admitted the write (L6). If it has lost the leadership, it
 * still applies an entry that it has prepared, because LevelDB receives no rows before that. */
static bool must_pause_applying(const struct shard *shard, const struct entry *next)
{
    ASSERT(!shard->has_lost_rows); /* A shard without rows applies nothing. */
    return shard->lead_term == 0 && shard->apply_backlog_max != 0 &&
           !store_has_preparation(shard->fsm.store) &&
           (store_buffered_bytes(shard->fsm.store) >= shard->apply_backlog_max ||
            shard_must_delay_large_entry(shard, next->size));
}

/* Records the duration of the replay. The replay ends when the last entry that the start found is
 * applied, or another entry with that index. */
static void record_replay_end(struct shard *shard, uint64_t index, uint64_t now_ms)
{
    if (shard->recovery.replay_us != 0 || shard->recovery.kind != SHARD_START_REPLAYED ||
        index < shard->recovery.applied + shard->recovery.replayed)
        return;
    uint64_t now_us = now_ms * 1000;
    shard->recovery.replay_us =
        now_us > shard->recovery.began_us ? now_us - shard->recovery.began_us : 1;
}

struct entry *shard_next_committed(struct shard *shard)
{
    uint64_t next = shard_applied_index(shard) + 1;
    if (next > raft_commit_index(shard->raft) || shard->is_frozen || shard_has_lost_rows(shard))
        return NULL;
    if (shard_has_proposed_split(shard) && next == shard->own_split.index)
        return NULL;
    struct entry *entry = entry_log_at(&shard->log, next);
    bool is_paused = must_pause_applying(shard, entry);
    raft_set_electable(shard->raft, !is_paused && !shard->is_not_electable);
    if (is_paused)
        return NULL;
    bool is_ready = shard->helper != NULL ? fsm_prepare_entry(&shard->fsm, entry, shard->helper)
                                          : store_may_apply(shard->fsm.store, entry);
    return is_ready ? entry : NULL;
}

/* The entry is put into the row buffer before the Raft core counts it as applied, because the log
 * may delete applied entries. */
void shard_apply(struct shard *shard, struct entry *entry, uint64_t now_ms)
{
    ASSERT(entry->index <= raft_commit_index(shard->raft));
    ASSERT(entry->term <= raft_term_now(shard->raft));
    keep_newest_time(shard, entry);
    fsm_apply(&shard->fsm, entry, now_ms);
    raft_note_applied(shard->raft, entry->index);
    if (entry->kind == ENTRY_MEMBERS)
        shard->members_applied = entry->index;
    if (entry->kind != ENTRY_ROWS)
        shard_request_turn(shard); /* A new leader may execute now, or the members have changed. */
    record_replay_end(shard, entry->index, now_ms);
    shard_update_caught_up(shard);
}

void shard_flush(struct shard *shard, const struct fsm_flush_policy *policy, uint64_t now_ms,
                 struct worker *worker)
{
    /* A change of members requests a flush, and the logged flushed index follows the flush (L3). So
     * the members can be read from LevelDB, even if the log does not have the MEMBERS entry any
     * more. */
    struct fsm_flush_policy wanted = *policy;
    wanted.is_wanted |= store_flushed_index(shard->fsm.store) < shard->members_applied;
    bool waits = fsm_submit_due_jobs(&shard->fsm, &wanted, now_ms, shard->synced_index, worker);
    ASSERT(!waits || shard->fsm.flush.applied_index <= shard_applied_index(shard));
    if (waits && shard->fsm.flush.applied_index > shard->synced_index)
        wal_request_sync(shard->wal);
}

struct bytes shard_take_flush_error(struct shard *shard)
{
    return fsm_take_flush_error(&shard->fsm);
}

/* ---- proposing ---- */

bool shard_has_executed(const struct shard *shard, const struct entry *entry)
{
    return shard->lead_term != 0 && entry->term == shard->lead_term;
}

uint64_t shard_propose(struct shard *shard, struct buf *payload)
{
    ASSERT(shard_may_execute(shard) && payload->size >= ENTRY_STAMP_SIZE);
    ASSERT(!shard_has_proposed_split(shard));
    if (payload->capacity - payload->size > payload->size / 4)
        payload->data = mem_realloc(payload->data, payload->size);
    struct entry *entry = entry_new(ENTRY_ROWS, payload->data, payload->size);
    *payload = (struct buf){0};
    entry->index = raft_reserve_next_index(shard->raft);
    entry->term = raft_term_now(shard->raft);
    ASSERT(entry->term == shard->lead_term);
    entry_log_append(&shard->log, entry);
    active_set_activate(shard->active_set, shard->id);
    if (rows_are_split(entry_rows(entry))) {
        shard->own_split.term = entry->term;
        shard->own_split.index = entry->index;
        shard->own_split.is_term_ending = false;
    }
    return entry->index;
}

bool shard_needs_padding(const struct shard *shard)
{
    return raft_padding_count(shard->raft) > 0;
}

void shard_pad_log(struct shard *shard)
{
    for (uint32_t left = raft_padding_count(shard->raft); left > 0; left--)
        add_noop(shard, raft_reserve_next_index(shard->raft));
    shard_request_turn(shard);
}

/* ---- positions ---- */

uint64_t shard_next_index(const struct shard *shard)
{
    ASSERT(shard->lead_term != 0); /* only a leader proposes entries */
    return raft_last_index(shard->raft) + 1;
}

uint64_t shard_last_index(const struct shard *shard)
{
    return raft_last_index(shard->raft);
}

uint64_t shard_last_term(const struct shard *shard)
{
    return raft_term_at(shard->raft, raft_last_index(shard->raft));
}

uint64_t shard_commit_index(const struct shard *shard)
{
    return raft_commit_index(shard->raft);
}

uint64_t shard_applied_index(const struct shard *shard)
{
    return raft_applied_index(shard->raft);
}

uint64_t shard_synced_index(const struct shard *shard)
{
    return shard->synced_index;
}

/* After a snapshot, the entry log is reset somewhat later than the log start moves. */
uint64_t shard_log_start_time_us(const struct shard *shard)
{
    struct store_meta applied = store_applied(shard->fsm.store);
    if (applied.is_clone && applied.installed_index == shard_log_start(shard))
        return 0; /* The earlier entries are those of the parent. */
    if (shard_log_start(shard) == shard_applied_index(shard))
        return applied.stamp_us;
    if (shard->log.base_us != 0 || shard->log.base_stamp_us != 0)
        return shard->log.base_us;
    /* The node has started without rows, and has kept its log when it received them. */
    for (uint64_t index = shard->log.base + 1;
         index <= shard->log.last && index <= applied.applied_index; index++) {
        const struct entry *entry = entry_log_at(&shard->log, index);
        if (entry->kind == ENTRY_ROWS && entry_stamp_us(entry) > 0)
            return shard->log.base == 0 ? 0 : entry_stamp_us(entry) - 1;
    }
    return applied.stamp_us;
}

struct entry *shard_applied_entry(const struct shard *shard, uint64_t index)
{
    ASSERT(index > shard_log_start(shard) && index <= shard_applied_index(shard));
    return entry_log_at(&shard->log, index);
}

const struct entry *shard_find_entry(const struct shard *shard, uint64_t index)
{
    bool exists = index > shard->log.base && index <= entry_log_last(&shard->log);
    return exists ? entry_log_at(&shard->log, index) : NULL;
}

/* Entries that a higher limit has admitted may need seconds for their flush. A snapshot may
 * shorten the log. */
uint64_t shard_backlog_start(const struct shard *shard)
{
    uint64_t flushed = shard->compaction.logged_flushed.index;
    return shard->lowered_at > flushed && shard->lowered_at <= shard->log.last ? shard->lowered_at
                                                                               : flushed;
}

uint64_t shard_backlog_bytes(const struct shard *shard)
{
    return shard_log_bytes_above(shard, shard_backlog_start(shard));
}

uint64_t shard_unflushed_bytes(const struct shard *shard)
{
    return shard_log_bytes_above(shard, shard->compaction.logged_flushed.index);
}

bool shard_backlog_is_full(const struct shard *shard)
{
    return shard->apply_backlog_max != 0 && shard_backlog_bytes(shard) >= shard->apply_backlog_max;
}

uint64_t shard_log_tail_max(const struct shard *shard)
{
    return shard->tail_max;
}

void shard_set_log_tail_max(struct shard *shard, uint64_t size)
{
    shard->tail_max = size;
}

uint64_t shard_log_bytes_above(const struct shard *shard, uint64_t index)
{
    const struct entry_log *log = &shard->log;
    ASSERT(index <= log->last);
    return entry_log_bytes(log, index > log->base ? index : log->base, log->last);
}

struct shard_status shard_status(const struct shard *shard)
{
    return (struct shard_status){
        .start = shard->recovery.kind,
        .start_replayed = shard->recovery.replayed,
        .start_applied = shard->recovery.applied,
        .replay_us = shard->recovery.replay_us,
        .start_reason =
            shard->recovery.reason.size == 0 ? "" : (const char *)shard->recovery.reason.data,
        .reinstall_us = shard->recovery.reinstall_us,
        .term = raft_term_now(shard->raft),
        .commit = raft_commit_index(shard->raft),
        .applied = shard_applied_index(shard),
        .flushed = store_flushed_index(shard->fsm.store),
        .logged_flushed = shard->compaction.logged_flushed.index,
        .base = raft_base_index(shard->raft),
        .last = raft_last_index(shard->raft),
        .log_bytes = shard->log.bytes,
        .refused_entries = shard->refused_entries,
        .is_leader = shard->lead_term != 0,
        .raft = raft_counters(shard->raft),
    };
}

/* ---- time (L10) ---- */

uint64_t shard_advance_log_time_us(struct shard *shard, uint64_t boot_us, uint64_t wall_us)
{
    ASSERT(boot_us >= shard->stamp_at_us);
    /* The time advances by 9 µs for each complete step of 10 µs, and the rest of the time counts
     * for the next call. Otherwise the time would not advance for a caller that reads it every few
     * microseconds. */
    uint64_t steps = (boot_us - shard->stamp_at_us) / 10;
    uint64_t advanced = shard->stamp_us + steps * 9;
    bool is_ahead = advanced >= wall_us;
    uint64_t now = is_ahead ? advanced : wall_us;
    shard->stamp_us = now;
    shard->stamp_at_us = is_ahead ? shard->stamp_at_us + steps * 10 : boot_us;
    return now;
}

uint64_t shard_log_time_us(struct shard *shard, uint64_t boot_us)
{
    ASSERT(boot_us >= shard->stamp_at_us);
    shard->stamp_at_us = boot_us;
    return shard->stamp_us;
}

uint64_t shard_watermark_us(const struct shard *shard)
{
    return shard_is_remote(shard) ? shard->announced->position.stamp_us
                                  : store_applied_stamp_us(shard->fsm.store);
}

bool shard_has_proposed_time(const struct shard *shard, uint64_t time_us)
{
    ASSERT(shard->lead_term != 0);
    return shard_watermark_us(shard) >= time_us ||
           (shard->proposed_term == shard->lead_term && shard->proposed_us >= time_us);
}

uint64_t shard_take_entry_time_us(struct shard *shard, uint64_t now_us, uint64_t causal_us)
{
    ASSERT(shard_may_execute(shard));
    if (shard->proposed_term != shard->lead_term) {
        /* A new leader has applied all entries of earlier terms. Its commands must not have run at
         * an earlier time than theirs, or expired keys would exist again (L10). */
        shard->proposed_term = shard->lead_term;
        shard->proposed_us = shard_watermark_us(shard);
        ASSERT(now_us >= shard->proposed_us);
    }
    uint64_t time_us = now_us > causal_us ? now_us : causal_us;
    shard->proposed_us = time_us > shard->proposed_us ? time_us : shard->proposed_us + 1;
    if (shard->proposed_us > shard->stamp_us)
        shard->stamp_us = shard->proposed_us;
    return shard->proposed_us;
}

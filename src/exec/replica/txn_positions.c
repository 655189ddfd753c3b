#include "exec/replica/txn_positions.h"

#include "base/codec/txn_history.h"
#include "exec/replica/freshness.h"
#include "exec/state/events.h"
#include "exec/state/state.h"

static struct txn_positions *positions_of(const struct exec_shard *es)
{
    return &freshness_of(es)->transactions;
}

/* An entry that is not known to be committed may be one that a later leader replaces. So only its
 * P or D row shows that it is the entry of the transaction. */
static bool has_transaction(const struct entry *entry, struct txn_id id)
{
    if (entry == NULL || entry->kind != ENTRY_ROWS)
        return false;
    struct bytes rest = entry_rows(entry);
    for (struct txn_change change; txn_change_next(&rest, &change);) {
        if ((change.kind == TXN_PARTICIPANT_PREPARED || change.kind == TXN_DECISION_MADE) &&
            txn_id_equal(change.id, id))
            return true;
    }
    return false;
}

static void report_early(const struct exec_shard *es, uint64_t index, struct txn_id id)
{
    const struct entry *entry = shard_find_entry(es->shard, index);
    if (has_transaction(entry, id))
        events_report_changes(es, index, entry_rows(entry));
    else
        events_report_any_change(es->exec, es->id, index);
}

static void note_positions(struct exec *exec, const struct txn_change *change, bool reports_keys)
{
    struct bytes positions = change->positions;
    for (struct txn_position at; txn_position_next(&positions, &at);) {
        if (at.shard >= exec->shard_count)
            continue; /* L11 */
        struct exec_shard *es = &exec->shards[at.shard];
        struct txn_positions *known = positions_of(es);
        if (at.index <= events_reported_index(exec, at.shard) || at.index == known->needed_index)
            continue;
        if (at.index > known->needed_index)
            known->needed_index = at.index;
        if (reports_keys)
            report_early(es, at.index, change->id);
    }
}

/* ---- flushes and SWAPDB ---- */

/* Returns the index of the P or D row of the transaction in a shard, or `otherwise`. */
static uint64_t find_position(const struct txn_change *change, uint32_t shard, uint64_t otherwise)
{
    struct bytes positions = change->positions;
    for (struct txn_position at; txn_position_next(&positions, &at);) {
        if (at.shard == shard)
            return at.index;
    }
    return otherwise;
}

/* A suspended task keeps a replica from applying entries, and may still read keys of before the
 * flush. So the flush is reported again when this shard applies it. */
static void mark_flush_as_reported(struct exec_shard *es, uint64_t index)
{
    struct txn_positions *known = positions_of(es);
    if (index <= known->flush_index)
        return;
    known->flush_index = index;
    known->repeats_flush_report |= es->holder != NULL && index > shard_applied_index(es->shard);
}

/* The report names the decision, because this is the entry that the reply to the flush names. */
static void report_flush_once(struct exec_shard *es, uint64_t index,
                              const struct txn_change *change)
{
    struct exec *exec = es->exec;
    struct txn_positions *known = positions_of(es);
    uint64_t own_index = find_position(change, es->id, index);
    if (own_index <= known->flush_index && !known->repeats_flush_report)
        return;
    known->repeats_flush_report = false;
    mark_flush_as_reported(es, own_index);
    struct txn_position decision = {es->id, index};
    struct bytes positions = change->positions;
    for (struct txn_position at; txn_position_next(&positions, &at);) {
        if (at.shard >= exec->shard_count)
            continue; /* L11 */
        mark_flush_as_reported(&exec->shards[at.shard], at.index);
        if (at.shard == change->id.shard)
            decision = at;
    }
    if (exec->tracks_changes)
        events_report_any_change(exec, decision.shard, decision.index);
}

uint64_t txn_positions_flush_index(const struct exec *exec, uint32_t shard)
{
    return positions_of(&exec->shards[shard])->flush_index;
}

/* An entry with a flush has no changes from before the flush (exec/commands/flush.c). So only its
 * first commit can be that of the flush. */
bool txn_positions_note(struct exec_shard *es, uint64_t index, struct bytes rows)
{
    bool is_first = true, has_flush = false;
    struct bytes rest = rows;
    for (struct txn_change change; txn_change_next(&rest, &change);) {
        if (change.kind != TXN_DECISION_MADE && change.kind != TXN_PARTICIPANT_COMMITTED)
            continue;
        bool is_flush = is_first && events_rows_change_databases(rows);
        note_positions(es->exec, &change, es->exec->tracks_changes && !is_flush);
        if (is_flush)
            report_flush_once(es, index, &change);
        has_flush |= is_flush;
        is_first = false;
    }
    return has_flush;
}

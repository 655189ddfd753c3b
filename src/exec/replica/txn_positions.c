#include "exec/replica/txn_positions.h"

#include "codec/txn_history.h"
#include "exec/replica/freshness.h"
#include "exec/state/events.h"
#include "exec/state/state.h"

/* An entry that is not known to be committed may be one that a later leader replaces. So only its
 * P or D row shows that it is the entry of the transaction. */
static bool has_transaction(const struct entry *entry, struct txn_id id)
{
    if (entry == NULL || entry->kind != ENTRY_ROWS)
        return false;
    struct bytes rest = entry_rows(entry);
    for (struct txn_change change; txn_change_next(&rest, &change);) {
        if ((change.kind == TXN_PART_PREPARED || change.kind == TXN_DECISION_MADE) &&
            txn_id_equal(change.id, id))
            return true;
    }
    return false;
}

static void report_early(const struct exec_shard *es, uint64_t index, struct txn_id id)
{
    const struct exec_callbacks *callbacks = &es->exec->callbacks;
    const struct entry *entry = shard_find_entry(es->shard, index);
    if (has_transaction(entry, id))
        exec_report_changes(es, index, entry_rows(entry));
    else
        callbacks->changed(callbacks->context, es->id, index, NULL);
}

static void note_positions(struct exec *exec, struct bytes positions, struct txn_id id)
{
    for (struct txn_position at; txn_position_next(&positions, &at);) {
        if (at.shard >= exec->shard_count)
            continue; /* L11 */
        struct exec_shard *es = &exec->shards[at.shard];
        struct freshness *freshness = freshness_of(es);
        if (at.index <= shard_applied_index(es->shard) || at.index == freshness->needed_index)
            continue;
        if (at.index > freshness->needed_index)
            freshness->needed_index = at.index;
        if (exec->tracks_changes)
            report_early(es, at.index, id);
    }
}

void exec_note_txn_positions(struct exec *exec, struct bytes rows)
{
    for (struct txn_change change; txn_change_next(&rows, &change);)
        note_positions(exec, change.positions, change.id);
}

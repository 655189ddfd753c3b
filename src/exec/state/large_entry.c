#include "exec/state/large_entry.h"

#include "base/util/mutants.h"
#include "exec/state/events.h"
#include "exec/state/state.h"

struct bytes large_entry_rows_for_memory(const struct entry *entry, struct buf *copy)
{
    size_t end = entry->keys_from > 0 ? entry->keys_from : entry->size;
    if (entry->kind != ENTRY_ROWS)
        return bytes_of(NULL, 0);
    if (entry->elements_to == 0)
        return bytes_of(entry->payload + ENTRY_STAMP_SIZE, end - ENTRY_STAMP_SIZE);
    ASSERT(entry->elements_from >= ENTRY_STAMP_SIZE && entry->elements_to <= end);
    buf_append(
        copy, bytes_of(entry->payload + ENTRY_STAMP_SIZE, entry->elements_from - ENTRY_STAMP_SIZE));
    buf_append(copy, bytes_of(entry->payload + entry->elements_to, end - entry->elements_to));
    return buf_bytes(copy);
}

struct bytes large_entry_key_rows(const struct entry *entry)
{
    if (entry->keys_from == 0)
        return bytes_of(NULL, 0);
    return bytes_of(entry->payload + entry->keys_from, entry->size - entry->keys_from);
}

/* Processes the next K rows of the entry. Returns true after the last row. */
static bool process_key_rows(struct exec_shard *es, enum row_op op)
{
    struct large_entry *large = &es->large;
    const struct entry *entry = large->entry;
    ASSERT(large->at >= entry->keys_from && large->at <= entry->size);
    struct bytes rest = bytes_of(entry->payload + large->at, entry->size - large->at);
    const uint8_t *from = rest.data;
    bool is_done = cache_update_filters(es->cache, op, &rest, es->exec->env.long_work_min);
    /* The leader reports the keys before it applies the entry, so that no reply overtakes an
     * invalidation. On a follower, a client could then read and cache the old value again. */
    bool is_early =
        shard_has_executed(es->shard, entry) && !NODE_MUTANT(large_entries_invalidate_late);
    if (op == (is_early ? ROW_PUT_NEW : ROW_DELETE) && es->exec->tracks_changes)
        events_report_changes(es, entry->index, bytes_of(from, (size_t)(rest.data - from)));
    large->at = is_done ? entry->keys_from : entry->size - rest.size;
    return is_done;
}

bool large_entry_add_new_keys(struct exec_shard *es, struct entry *entry)
{
    if (entry->keys_from == 0)
        return true;
    if (es->large.entry == NULL)
        es->large = (struct large_entry){.entry = entry_retain(entry), .at = entry->keys_from};
    /* The entry is committed, so a new leader cannot replace it. */
    ASSERT(es->large.entry == entry && entry->index == es->cache->released + 1);
    return process_key_rows(es, ROW_PUT_NEW);
}

bool large_entry_remove_deleted_keys(struct exec_shard *es)
{
    if (es->large.entry == NULL || es->large.entry->index > es->cache->released)
        return true;
    if (!process_key_rows(es, ROW_DELETE))
        return false;
    large_entry_forget(es);
    return true;
}

void large_entry_forget(struct exec_shard *es)
{
    if (es->large.entry == NULL)
        return;
    entry_release(es->large.entry);
    es->large = (struct large_entry){0};
    cache_end_filter_update(es->cache);
}

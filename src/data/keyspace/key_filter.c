/* If the filter wrongly answered "certainly does not exist", a command would lose an existing key.
 * So a filter that may lack a hash is dropped. Until the next scan has ended, the answer for every
 * key is "may exist". */
#include "data/keyspace/key_filter.h"

#include "base/codec/row_key.h"

void key_filter_init(struct key_filter *keys)
{
    *keys = (struct key_filter){.complete = filter_new(0)};
}

/* Frees the state of a scan, whether it is complete or not. */
static void free_scan_state(struct key_filter *keys)
{
    filter_free(keys->building);
    keys->building = NULL;
    keys->is_reading = false;
    buf_free(&keys->position);
    buf_free(&keys->notes);
}

void key_filter_fini(struct key_filter *keys)
{
    free_scan_state(keys);
    buf_free(&keys->gaps);
    filter_free(keys->complete);
    keys->complete = NULL;
}

void key_filter_reset(struct key_filter *keys)
{
    ASSERT(keys->building == NULL);
    buf_free(&keys->gaps);
    filter_free(keys->complete);
    keys->complete = NULL;
}

void key_filter_inherit(struct key_filter *keys, struct key_filter *from)
{
    ASSERT(keys->complete == NULL && keys->building == NULL);
    if (from->gaps.size > 0)
        return;
    keys->complete = from->complete;
    keys->has_foreign_keys = true;
    from->complete = NULL;
}

uint64_t key_filter_memory(const struct key_filter *keys)
{
    uint64_t memory = keys->notes.capacity;
    if (keys->complete != NULL)
        memory += filter_memory(keys->complete);
    if (keys->building != NULL)
        memory += filter_memory(keys->building);
    return memory;
}

static struct key_filter_gap *gaps_of(const struct key_filter *keys, size_t *count)
{
    *count = keys->gaps.size / sizeof(struct key_filter_gap);
    return (struct key_filter_gap *)(void *)keys->gaps.data;
}

static bool is_in_gap(const struct key_filter *keys, uint64_t order)
{
    size_t count;
    const struct key_filter_gap *gaps = gaps_of(keys, &count);
    for (size_t i = 0; i < count; i++) {
        if (order >= gaps[i].from && order < gaps[i].to)
            return true;
    }
    return false;
}

/* Without a filter every key may exist, and the caller has to read LevelDB. */
bool key_filter_may_have(const struct key_filter *keys, uint64_t order)
{
    return keys->complete == NULL || filter_may_have(keys->complete, order) ||
           is_in_gap(keys, order);
}

void key_filter_prefetch(const struct key_filter *keys, uint64_t order)
{
    if (keys->complete != NULL)
        filter_prefetch(keys->complete, order);
}

/* Adds the hash of a new key, or removes the hash of a deleted key. Returns false if the filter has
 * no room for the hash. The filter then lacks a hash and must not be used any more. */
static bool update_filter(struct filter *filter, enum row_op op, uint64_t order)
{
    ASSERT(filter != NULL);
    if (op == ROW_PUT_NEW)
        return filter_add(filter, order);
    if (op == ROW_DELETE)
        (void)filter_remove(filter, order);
    return true;
}

/* Records a change during the read of a slice. If the buffer is full, the change is not recorded.
 * key_filter_end_scan_slice notices this by the size of the buffer, and the slice is read again. */
static void catalog_change(struct key_filter *keys, const struct row *row)
{
    ASSERT(keys->is_reading);
    if (keys->notes.size < KEY_FILTER_NOTES_SIZE_MAX)
        rows_append(&keys->notes, row->op, row->key, bytes_of(NULL, 0));
}

/* Gives up the filter for good. Each lookup of a key that does not exist then reads LevelDB, which
 * is slow but correct. */
static void disable_filter(struct key_filter *keys)
{
    ASSERT(keys->building != NULL && !keys->is_given_up);
    free_scan_state(keys);
    keys->is_given_up = true;
}

void key_filter_apply_row(struct key_filter *keys, const struct row *row, uint64_t order)
{
    ASSERT(row->key.size > 0 && row->key.data[0] == ROW_KIND_KEY && row->op != ROW_PUT);
    /* The filter may lack the hash of a key in a gap. Its removal could remove another key's. */
    if (is_in_gap(keys, order))
        return;
    if (keys->complete != NULL && !update_filter(keys->complete, row->op, order)) {
        /* The filter has no room for the hash, so it is dropped. The next scan builds a new one. */
        filter_free(keys->complete);
        keys->complete = NULL;
    }
    if (keys->building == NULL)
        return;
    ASSERT(keys->position.size > 0);
    /* `building` has no keys from `position` on yet. Normally a later slice will include a change
     * of such a key. But if a slice is being read now, it may lack the change, so the change is
     * recorded. */
    if (bytes_compare(row->key, buf_bytes(&keys->position)) >= 0) {
        if (keys->is_reading)
            catalog_change(keys, row);
    } else if (!update_filter(keys->building, row->op, order)) {
        disable_filter(keys);
    }
}

bool key_filter_needs_scan(const struct key_filter *keys)
{
    ASSERT(!keys->is_given_up || keys->building == NULL);
    if (keys->is_given_up)
        return false;
    return keys->building != NULL || keys->complete == NULL || keys->has_foreign_keys ||
           filter_is_oversized(keys->complete);
}

void key_filter_begin_scan_slice(struct key_filter *keys, uint32_t ksid, uint64_t key_count,
                                 struct buf *from)
{
    ASSERT(!keys->is_given_up && !keys->is_reading && keys->notes.size == 0);
    if (keys->building == NULL) {
        bool is_exact = keys->complete != NULL && !keys->has_foreign_keys;
        keys->building = filter_new(is_exact ? filter_count(keys->complete) : key_count);
        row_key_append_key_prefix(&keys->position, ksid);
    }
    ASSERT(keys->position.size > 0);
    buf_append(from, buf_bytes(&keys->position));
    keys->is_reading = true;
}

/* Adds the hashes of all K rows to the filter. Returns false if the filter has no room for a hash.
 * Skips keys that cannot be decoded, because the rows come from LevelDB (L11). */
static bool add_hashes_of_rows(struct filter *filter, struct bytes rows)
{
    ASSERT(filter != NULL);
    struct row row;
    struct row_key key;
    while (rows_next(&rows, &row) == ROWS_OK) {
        if (row_key_decode(row.key, &key) && key.kind == ROW_KIND_KEY &&
            !filter_add(filter, row_key_order(&key)))
            return false;
    }
    return true;
}

/* Applies the changes that were recorded while a slice was read, but only changes of keys in this
 * slice. Returns false if the filter has no room for a hash. next: the first key after the slice;
 * empty: the slice ends with the keyspace. */
static bool apply_recorded_changes(struct filter *filter, struct bytes notes, struct bytes next)
{
    ASSERT(filter != NULL);
    struct row row;
    struct row_key key;
    while (rows_next(&notes, &row) == ROWS_OK) {
        bool is_read = next.size == 0 || bytes_compare(row.key, next) < 0;
        if (is_read && row_key_decode(row.key, &key) &&
            !update_filter(filter, row.op, row_key_order(&key)))
            return false;
    }
    return true;
}

struct filter *key_filter_end_scan_slice(struct key_filter *keys, struct bytes rows,
                                         struct bytes next)
{
    ASSERT(keys->is_reading && keys->building != NULL);
    if (keys->notes.size >= KEY_FILTER_NOTES_SIZE_MAX) {
        key_filter_cancel_scan_slice(keys);
        return NULL;
    }
    if (!add_hashes_of_rows(keys->building, rows) ||
        !apply_recorded_changes(keys->building, buf_bytes(&keys->notes), next)) {
        disable_filter(keys);
        return NULL;
    }
    keys->is_reading = false;
    buf_clear(&keys->notes);
    buf_clear(&keys->position);
    buf_append(&keys->position, next);
    if (next.size > 0)
        return NULL;
    struct filter *replaced = keys->complete;
    keys->complete = keys->building;
    keys->has_foreign_keys = false;
    keys->building = NULL;
    free_scan_state(keys);
    return replaced;
}

/* A gap may grow over keys whose hashes are in the filter. These hashes are then never removed,
 * which is harmless. */
static void add_gap(struct key_filter *keys, struct key_filter_gap gap)
{
    size_t count;
    struct key_filter_gap *gaps = gaps_of(keys, &count);
    for (size_t i = 0; i < count; i++) {
        bool touches = gap.from <= gaps[i].to && gap.to >= gaps[i].from;
        if (!touches && i + 1 < KEY_FILTER_GAPS_MAX)
            continue;
        gaps[i].from = gap.from < gaps[i].from ? gap.from : gaps[i].from;
        gaps[i].to = gap.to > gaps[i].to ? gap.to : gaps[i].to;
        return;
    }
    buf_append(&keys->gaps, bytes_of(&gap, sizeof(gap)));
}

struct filter *key_filter_skip_scan_slice(struct key_filter *keys, struct key_filter_gap gap,
                                          struct bytes next)
{
    ASSERT(keys->is_reading && gap.from < gap.to);
    add_gap(keys, gap);
    buf_clear(&keys->notes); /* The changes are in the gap, or later slices will include them. */
    return key_filter_end_scan_slice(keys, bytes_of(NULL, 0), next);
}

void key_filter_cancel_scan_slice(struct key_filter *keys)
{
    ASSERT(keys->is_reading && keys->building != NULL);
    keys->is_reading = false;
    buf_free(&keys->notes);
}

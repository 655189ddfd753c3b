/* Builds the key filter of a keyspace (data/keyspace/key_filter.h) by reading its K rows in the
 * background. This is necessary after a restart, after a received snapshot, and when the filter has
 * become far too large. Leaders and followers do the same. Each shard reads one slice of rows at a
 * time.
 *
 * Until the filter is complete, each key that is not in memory is searched in LevelDB. If a slice
 * is damaged, the scan approaches the damage with smaller slices, and then leaves a gap that
 * doubles until rows can be read again. So only the keys near the damage are searched in LevelDB
 * later. */
#include "exec/background/filter_scan.h"

#include "base/codec/row_key.h"
#include "base/util/mem.h"
#include "exec/background/background.h"
#include "exec/load/row_scan.h"
#include "exec/state/state.h"

enum {
    FILTER_ROWS = 4096,
    FILTER_SLICE_SIZE = 2 << 20,
    SHRINK_SHIFT = 6, /* a damaged slice is read again with 1/64 of its rows */
    SHIFT_MAX = 12,   /* FILTER_ROWS >> SHIFT_MAX is one row */
    GAP_SHIFT_MIN = 32,
    GAP_SHIFT_MAX = 62,
    /* After a split the old filter still answers, and the child needs the processor more. */
    AFTER_SPLIT_REST_US = 50 * 1000,
};

struct filter_scan {
    struct row_scan rows;
    uint32_t ksid;  /* id of the keyspace whose rows are being read */
    int rows_shift; /* a slice has FILTER_ROWS >> rows_shift rows */
    int gaps;       /* number of gaps since the last slice that could be read */
    /* No scan was necessary after this many dropped keyspaces and lost leaderships. Other entries
     * can only make a filter too large, which is not urgent, and is examined again at due_us. */
    uint64_t resets;
    uint64_t due_us;
    uint64_t read_us; /* when the last slice began */
};

/* Returns the next keyspace whose keys must be read, or NULL if there is none. */
static struct keyspace *find_keyspace_to_scan(const struct object_cache *cache)
{
    CACHE_FOR_EACH(database, cache) {
        if (key_filter_needs_scan(&database->keyspace->filter))
            return database->keyspace;
    }
    return NULL;
}

static row_scan_fn handle_filter_slice;

static const struct row_scan_kind filter_rows = {
    .on_slice = handle_filter_slice,
    .slice_size_max = FILTER_SLICE_SIZE,
    .heads_only = true,
    .uses_cache = true,
};

static struct filter_scan *get_filter_scan(struct exec_shard *es)
{
    struct shard_background *background = background_of(es);
    if (background->filter == NULL) {
        background->filter = mem_zero(sizeof(*background->filter));
        row_scan_init(&background->filter->rows, &filter_rows, es);
    }
    return background->filter;
}

static void set_read_range(struct filter_scan *scan, struct keyspace *keyspace)
{
    scan->ksid = keyspace->id;
    buf_clear(&scan->rows.from);
    buf_clear(&scan->rows.to);
    key_filter_begin_scan_slice(&keyspace->filter, keyspace->id, (uint64_t)keyspace->keys_applied,
                                &scan->rows.from);
    row_key_append_key_prefix(&scan->rows.to, keyspace->id);
    row_key_advance_past_prefix(&scan->rows.to);
}

void filter_scan_start_reading(struct exec_shard *es)
{
    struct filter_scan *scan = get_filter_scan(es);
    uint64_t resets = background_of(es)->drops + es->exec->lost_leaderships;
    uint64_t now_us = es->exec->now.boot_us;
    if (scan->rows.is_running || (scan->resets == resets && now_us < scan->due_us))
        return;
    struct keyspace *keyspace = find_keyspace_to_scan(es->cache);
    scan->resets = resets;
    scan->due_us = keyspace == NULL ? active_set_next_scan_us(now_us) : 0;
    if (keyspace == NULL || es->cache->is_updating_filters || !shard_can_read(es->shard))
        return;
    if (keyspace->filter.complete != NULL && keyspace->filter.has_foreign_keys &&
        now_us < scan->read_us + AFTER_SPLIT_REST_US) {
        shard_request_turn(es->shard);
        return;
    }
    scan->read_us = now_us;
    /* key_filter records the changes that are applied during the read. Both must start at the same
     * log entry, so that no change is missing. */
    ASSERT(es->cache->released == shard_applied_index(es->shard));
    set_read_range(scan, keyspace);
    if (!row_scan_read(&scan->rows, (size_t)FILTER_ROWS >> scan->rows_shift))
        key_filter_cancel_scan_slice(&keyspace->filter);
}

/* Returns the keyspace that waits for the result of the read, or NULL if it was flushed or replaced
 * meanwhile. In that case another keyspace may have the same id now, but its filter is not
 * reading. */
static struct keyspace *find_scanned_keyspace(const struct filter_scan *scan)
{
    struct keyspace *keyspace = cache_find_keyspace(scan->rows.es->cache, scan->ksid);
    return keyspace != NULL && keyspace->filter.is_reading ? keyspace : NULL;
}

static void handle_damaged_slice(struct filter_scan *scan, struct keyspace *keyspace)
{
    if (scan->rows_shift < SHIFT_MAX) {
        int shift = scan->rows_shift + SHRINK_SHIFT;
        scan->rows_shift = shift < SHIFT_MAX ? shift : SHIFT_MAX;
        key_filter_cancel_scan_slice(&keyspace->filter);
    } else {
        cache_skip_filter_scan_slice(scan->rows.es->cache, keyspace,
                                     (uint64_t)1 << (GAP_SHIFT_MIN + scan->gaps));
        scan->gaps += scan->gaps < GAP_SHIFT_MAX - GAP_SHIFT_MIN;
    }
}

static void handle_slice(struct filter_scan *scan, struct keyspace *keyspace)
{
    scan->rows_shift -= scan->rows_shift > 0;
    scan->gaps = 0;
    cache_end_filter_scan_slice(scan->rows.es->cache, keyspace, buf_bytes(&scan->rows.read.rows),
                                buf_bytes(&scan->rows.read.next));
}

static void handle_filter_slice(struct row_scan *rows, enum store_err err)
{
    struct filter_scan *scan = CONTAINER_OF(rows, struct filter_scan, rows);
    struct keyspace *keyspace = find_scanned_keyspace(scan);
    if (keyspace != NULL && err == STORE_OK)
        handle_slice(scan, keyspace);
    else if (keyspace != NULL && err == STORE_DAMAGED)
        handle_damaged_slice(scan, keyspace);
    else if (keyspace != NULL)
        key_filter_cancel_scan_slice(&keyspace->filter);
}

void filter_scan_free(struct exec_shard *es)
{
    struct filter_scan *scan = background_of(es)->filter;
    if (scan == NULL)
        return;
    row_scan_fini(&scan->rows);
    mem_free(scan);
}

/* Builds the key filter of a keyspace (keyspace/key_filter.h) by reading its K rows in the
 * background. This is necessary after a restart, after a received snapshot, and when the filter has
 * become far too large. Leaders and followers do the same. Each shard reads one slice of rows at a
 * time.
 *
 * Until the filter is complete, each key that is not in memory is searched in LevelDB. If a slice
 * is damaged, the scan approaches the damage with smaller slices, and then leaves a gap that
 * doubles until rows can be read again. So only the keys near the damage are searched in LevelDB
 * later. */
#include "exec/background/filter_scan.h"

#include "base/mem.h"
#include "codec/row_key.h"
#include "exec/background/background.h"
#include "exec/state/loan.h"
#include "exec/state/read.h"
#include "exec/state/state.h"

enum {
    FILTER_ROWS = 4096,
    FILTER_SLICE_SIZE = 2 << 20,
    SHRINK_SHIFT = 6, /* a damaged slice is read again with 1/64 of its rows */
    SHIFT_MAX = 12,   /* FILTER_ROWS >> SHIFT_MAX is one row */
    GAP_SHIFT_MIN = 32,
    GAP_SHIFT_MAX = 62,
};

struct filter_scan {
    struct store_read read;
    struct exec_shard *es;
    uint32_t ksid; /* id of the keyspace whose rows are being read */
    struct buf from, to;
    bool is_running;
    int rows_shift; /* a slice has FILTER_ROWS >> rows_shift rows */
    int gaps;       /* number of gaps since the last slice that could be read */
};

/* Returns the next keyspace whose keys must be read, or NULL if there is none. */
static struct keyspace *find_keyspace_to_scan(const struct hot *hot)
{
    for (int i = 0; i < HOT_KEYSPACES; i++) {
        if (key_filter_needs_scan(&hot->databases[i]->filter))
            return hot->databases[i];
    }
    return NULL;
}

static struct filter_scan *get_filter_scan(struct exec_shard *es)
{
    if (background_of(es)->filter == NULL) {
        background_of(es)->filter = mem_zero(sizeof(*background_of(es)->filter));
        background_of(es)->filter->es = es;
    }
    ASSERT(background_of(es)->filter->es == es);
    return background_of(es)->filter;
}

static void set_read_range(struct filter_scan *scan, struct keyspace *keyspace)
{
    ASSERT(!scan->is_running);
    scan->ksid = keyspace->id;
    buf_clear(&scan->from);
    buf_clear(&scan->to);
    key_filter_begin_scan_slice(&keyspace->filter, keyspace->id, (uint64_t)keyspace->keys_applied,
                                &scan->from);
    row_key_append_key_prefix(&scan->to, keyspace->id);
    row_key_advance_past_prefix(&scan->to);
    scan->read = (struct store_read){
        .from = buf_bytes(&scan->from),
        .to = buf_bytes(&scan->to),
        .rows_max = (size_t)FILTER_ROWS >> scan->rows_shift,
        .bytes_max = FILTER_SLICE_SIZE,
        .heads_only = true,
    };
}

static void end_filter_read(struct job *job);

void exec_start_reading_keys_for_filter(struct exec_shard *es)
{
    struct filter_scan *scan = get_filter_scan(es);
    struct keyspace *keyspace = scan->is_running ? NULL : find_keyspace_to_scan(es->hot);
    if (keyspace == NULL || es->hot->is_updating_filters || !shard_can_read(es->shard))
        return;
    /* key_filter records the changes that are applied during the read. Both must start at the same
     * log entry, so that no change is missing. */
    ASSERT(es->hot->released == shard_applied_index(es->shard));
    set_read_range(scan, keyspace);
    scan->is_running = exec_begin_read(es, &scan->read, end_filter_read);
    if (!scan->is_running)
        key_filter_cancel_scan_slice(&keyspace->filter);
}

/* Returns the keyspace that waits for the result of the read, or NULL if it was flushed or replaced
 * meanwhile. In that case another keyspace may have the same id now, but its filter is not
 * reading. */
static struct keyspace *find_scanned_keyspace(const struct filter_scan *scan)
{
    ASSERT(!scan->is_running);
    struct keyspace *keyspace = hot_find_keyspace(scan->es->hot, scan->ksid);
    return keyspace != NULL && keyspace->filter.is_reading ? keyspace : NULL;
}

static void handle_damaged_slice(struct filter_scan *scan, struct keyspace *keyspace)
{
    if (scan->rows_shift < SHIFT_MAX) {
        int shift = scan->rows_shift + SHRINK_SHIFT;
        scan->rows_shift = shift < SHIFT_MAX ? shift : SHIFT_MAX;
        key_filter_cancel_scan_slice(&keyspace->filter);
    } else {
        hot_skip_filter_scan_slice(scan->es->hot, keyspace,
                                   (uint64_t)1 << (GAP_SHIFT_MIN + scan->gaps));
        scan->gaps += scan->gaps < GAP_SHIFT_MAX - GAP_SHIFT_MIN;
    }
}

static void handle_slice(struct filter_scan *scan, struct keyspace *keyspace)
{
    scan->rows_shift -= scan->rows_shift > 0;
    scan->gaps = 0;
    hot_end_filter_scan_slice(scan->es->hot, keyspace, buf_bytes(&scan->read.rows),
                              buf_bytes(&scan->read.next));
}

static void end_filter_read(struct job *job)
{
    struct filter_scan *scan = CONTAINER_OF(job, struct filter_scan, read.job);
    if (exec_hold_job_if_lent(scan->es, job, end_filter_read))
        return;
    ASSERT(scan->is_running);
    ASSERT(background_of(scan->es)->filter == scan);
    scan->is_running = false;
    enum store_err err = shard_read_end(scan->es->shard, &scan->read);
    struct keyspace *keyspace = find_scanned_keyspace(scan);
    if (keyspace != NULL && err == STORE_OK)
        handle_slice(scan, keyspace);
    else if (keyspace != NULL && err == STORE_DAMAGED)
        handle_damaged_slice(scan, keyspace);
    else if (keyspace != NULL)
        key_filter_cancel_scan_slice(&keyspace->filter);
    store_read_fini(&scan->read);
}

void exec_free_filter_scan(struct exec_shard *es)
{
    if (background_of(es)->filter == NULL)
        return;
    ASSERT(!background_of(es)->filter->is_running);
    buf_free(&background_of(es)->filter->from);
    buf_free(&background_of(es)->filter->to);
    mem_free(background_of(es)->filter);
    background_of(es)->filter = NULL;
}

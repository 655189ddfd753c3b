#include "exec/split/upper_keys.h"

#include <stdlib.h>

#include "base/codec/row_key.h"
#include "base/util/mem.h"
#include "data/keyspace/head_row.h"

/* A job ends after this many bytes, so that the loads of clients do not wait for its thread. */
enum { JOB_SIZE = 4 << 20, ROW_COST = 512 };

struct counted_keyspace {
    uint32_t ksid;
    struct key_totals totals;
};

struct upper_keys {
    struct job job;
    struct store_view *view;
    struct row_cursor *cursor;
    uint16_t first_slot;
    bool is_busy, is_complete, has_damaged_row;
    struct buf counted; /* struct counted_keyspace, by ascending ksid */
};

struct upper_keys *upper_keys_new(struct store_view *view, uint16_t first_slot)
{
    struct upper_keys *upper = mem_zero(sizeof(*upper));
    upper->view = view;
    upper->first_slot = first_slot;
    return upper;
}

static void release_view(struct upper_keys *upper)
{
    row_cursor_free(upper->cursor);
    store_view_free(upper->view);
    upper->cursor = NULL;
    upper->view = NULL;
}

void upper_keys_free(struct upper_keys *upper)
{
    if (upper == NULL)
        return;
    ASSERT(!upper->is_busy);
    release_view(upper);
    buf_free(&upper->counted);
    mem_free(upper);
}

bool upper_keys_is_busy(const struct upper_keys *upper)
{
    return upper->is_busy;
}

const char *upper_keys_error(struct upper_keys *upper)
{
    if (upper->has_damaged_row)
        return "the row of a key is damaged";
    return upper->view == NULL ? "LevelDB is not open" : store_view_error(upper->view);
}

/* ---- the job ---- */

static void seek_keyspace(struct upper_keys *upper, uint32_t ksid)
{
    const uint8_t end = ROW_KIND_KEY + 1;
    struct buf from = {0};
    row_key_append_slot_prefix(&from, ksid, upper->first_slot, 0);
    row_cursor_seek(upper->cursor, buf_bytes(&from), bytes_of(&end, 1));
    buf_free(&from);
}

static struct key_totals *totals_of(struct upper_keys *upper, uint32_t ksid)
{
    struct counted_keyspace *last = NULL;
    if (upper->counted.size > 0)
        last = (void *)(upper->counted.data + upper->counted.size - sizeof(*last));
    if (last == NULL || last->ksid != ksid) {
        last = (void *)buf_extend(&upper->counted, sizeof(*last));
        *last = (struct counted_keyspace){.ksid = ksid};
    }
    return &last->totals;
}

/* Returns false if the row is damaged. */
static bool count_row(struct upper_keys *upper, struct bytes key_row, struct bytes value)
{
    struct row_key key;
    struct head head;
    if (!row_key_decode(key_row, &key) || !head_row_decode(value, &head))
        return false;
    if (key.slot < upper->first_slot) {
        seek_keyspace(upper, key.ksid);
        return true;
    }
    struct key_totals *totals = totals_of(upper, key.ksid);
    totals->keys++;
    totals->expiring += head.expire_ms != 0;
    totals->size += (int64_t)head_row_recorded_size(key.name.size, &head);
    return true;
}

static void run_count(struct job *job)
{
    struct upper_keys *upper = CONTAINER_OF(job, struct upper_keys, job);
    struct bytes key, value;
    if (upper->cursor == NULL) {
        upper->cursor = row_cursor_new(store_view_source(upper->view));
        seek_keyspace(upper, 0);
    }
    for (size_t size = 0; size < JOB_SIZE && !upper->has_damaged_row;) {
        enum row_step step = row_cursor_next(upper->cursor, &key, &value);
        upper->is_complete = step == ROW_STEP_END;
        if (step != ROW_STEP_ROW)
            break;
        size += ROW_COST + value.size;
        upper->has_damaged_row = !count_row(upper, key, value);
    }
    store_view_pause(upper->view);
}

static void end_count(struct job *job)
{
    struct upper_keys *upper = CONTAINER_OF(job, struct upper_keys, job);
    store_view_end_job(upper->view);
    upper->is_busy = false;
}

bool upper_keys_continue(struct upper_keys *upper, struct worker *readers)
{
    ASSERT(!upper->is_busy);
    if (upper->is_complete) {
        release_view(upper);
        return true;
    }
    if (worker_is_full(readers))
        return false;
    store_view_begin_job(upper->view);
    upper->job = (struct job){.run = run_count, .done = end_count};
    upper->is_busy = worker_submit(readers, &upper->job);
    ASSERT(upper->is_busy);
    return false;
}

static int compare_with_ksid(const void *ksid, const void *counted)
{
    uint32_t wanted = *(const uint32_t *)ksid;
    uint32_t found = ((const struct counted_keyspace *)counted)->ksid;
    return (wanted > found) - (wanted < found);
}

struct key_totals upper_keys_of_keyspace(const struct upper_keys *upper, uint32_t ksid)
{
    const struct counted_keyspace *found = NULL;
    if (upper->counted.size > 0)
        found = bsearch(&ksid, upper->counted.data, upper->counted.size / sizeof(*found),
                        sizeof(*found), compare_with_ksid);
    return found == NULL ? (struct key_totals){0} : found->totals;
}

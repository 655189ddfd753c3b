/* The changes are copied into chunks, which never move and are freed together at the end. So the
 * tree of the changed keys can borrow their bytes. A reader thread uses this tree and the view,
 * while the loop only appends further changes to the chunks.
 *
 * The view serves single keys only. A range of it would be slow, because LevelDB steps over all
 * rows that were flushed after its snapshot, and the rows of the new index are among them. */
#include "exec/paging/row_log.h"

#include "base/codec/row_key.h"
#include "base/util/mem.h"
#include "base/util/tree.h"
#include "data/keyspace/cache_pages.h"
#include "fsm/store/view.h"

enum {
    CHUNK_SIZE = 64 << 10, /* A large row gets a chunk of its own. */
    PART_ROWS = 512,
    PART_SIZE = 1 << 20,
};

struct chunk {
    struct chunk *next;
    size_t capacity, size;
    uint8_t rows[];
};

/* A position between two changes. */
struct position {
    const struct chunk *chunk; /* NULL before the first change */
    size_t at;
};

struct row_log {
    struct exec_shard *es;
    struct buf prefix; /* of the keys of the element rows */
    enum row_log_err err;

    struct chunk *first, *last;
    struct position replayed, sorted; /* `changed` has the keys before `sorted` */
    uint64_t size, pending_size;
    struct store_view *view; /* NULL until the first change */
    /* Exists with the view. An item has the last replayed change of its key, and the flag for a
     * delete. If no change is replayed yet, it has the flag and the value IN_VIEW. */
    struct tree *changed;

    struct job job;
    bool is_reading, job_uses_view;
    bool is_abandoned; /* The end of the job frees the row log. */
    size_t read_count;
    struct row_log_read *reads[PAGE_READS_MAX];
};

#define IN_VIEW BYTES_LITERAL("view")

struct row_log *row_log_new(struct exec_shard *es, uint64_t object_id)
{
    struct row_log *row_log = mem_zero(sizeof(*row_log));
    row_log->es = es;
    row_key_append_element_prefix(&row_log->prefix, object_id);
    return row_log;
}

void row_log_free(struct row_log *row_log)
{
    if (row_log == NULL)
        return;
    row_log->is_abandoned = true;
    if (row_log->is_reading)
        return;
    row_log_clear_reads(row_log);
    store_view_free(row_log->view);
    tree_free(row_log->changed);
    while (row_log->first != NULL) {
        struct chunk *chunk = row_log->first;
        row_log->first = chunk->next;
        mem_free(chunk);
    }
    buf_free(&row_log->prefix);
    mem_free(row_log);
}

enum row_log_err row_log_error(const struct row_log *row_log)
{
    return row_log->err;
}

/* ---- changes ---- */

static bool ensure_view(struct row_log *row_log)
{
    if (row_log->view != NULL)
        return true;
    row_log->view = shard_view_new(row_log->es->shard, UINT64_MAX);
    if (row_log->view == NULL)
        return false;
    ASSERT(store_view_index(row_log->view) == shard_applied_index(row_log->es->shard));
    row_log->changed = tree_new();
    return true;
}

static void append_change(struct row_log *row_log, struct bytes row)
{
    struct chunk *chunk = row_log->last;
    if (chunk == NULL || row.size > chunk->capacity - chunk->size) {
        size_t capacity = row.size > CHUNK_SIZE / 4 ? row.size : CHUNK_SIZE;
        chunk = mem_alloc(sizeof(*chunk) + capacity);
        *chunk = (struct chunk){.capacity = capacity};
        *(row_log->last == NULL ? &row_log->first : &row_log->last->next) = chunk;
        row_log->last = chunk;
    }
    memcpy(chunk->rows + chunk->size, row.data, row.size);
    chunk->size += row.size;
    row_log->size += cache_size_of_changes(row.size, 1);
    row_log->pending_size += cache_size_of_changes(row.size, 1);
}

void row_log_record(struct row_log *row_log, const struct entry *entry, uint64_t size_max)
{
    if (entry->kind != ENTRY_ROWS)
        return;
    struct bytes rest = entry_rows(entry);
    struct row row;
    for (const uint8_t *at = rest.data;
         row_log->err == ROW_LOG_OK && rows_next(&rest, &row) == ROWS_OK; at = rest.data) {
        if (!bytes_start_with(row.key, buf_bytes(&row_log->prefix)))
            continue;
        struct bytes change = bytes_of(at, (size_t)(rest.data - at));
        if (row_log->size + cache_size_of_changes(change.size, 1) <= size_max &&
            ensure_view(row_log))
            append_change(row_log, change);
        else
            row_log->err = ROW_LOG_LOST;
    }
}

uint64_t row_log_pending_size(const struct row_log *row_log)
{
    return row_log->pending_size;
}

/* Returns the changes from the position to the end of one chunk. They are empty only at the end of
 * the row log. */
static struct bytes changes_at(const struct row_log *row_log, struct position *position)
{
    const struct chunk *chunk = position->chunk;
    if (chunk == NULL || (position->at == chunk->size && chunk->next != NULL))
        *position = (struct position){chunk == NULL ? row_log->first : chunk->next, 0};
    return bytes_of(position->chunk->rows + position->at, position->chunk->size - position->at);
}

struct bytes row_log_peek(struct row_log *row_log, size_t count_max)
{
    ASSERT(row_log->pending_size > 0 && count_max > 0);
    struct bytes all = changes_at(row_log, &row_log->replayed), rest = all;
    struct row row;
    while (count_max > 0 && rows_next(&rest, &row) == ROWS_OK)
        count_max--;
    return bytes_of(all.data, all.size - rest.size);
}

void row_log_mark_replayed(struct row_log *row_log, struct bytes changes)
{
    ASSERT(!row_log->is_reading && changes.data == changes_at(row_log, &row_log->replayed).data);
    size_t count = 0;
    struct row row;
    for (struct bytes rest = changes; rows_next(&rest, &row) == ROWS_OK; count++)
        tree_put(row_log->changed, (struct tree_item){row.key, row.value, row.op == ROW_DELETE});
    row_log->pending_size -= cache_size_of_changes(changes.size, count);
    row_log->replayed.at += changes.size;
}

/* Adds the keys of the newest changes to the tree, which was not possible during a job. */
static void sort_changes(struct row_log *row_log)
{
    struct bytes rest;
    struct row row;
    while ((rest = changes_at(row_log, &row_log->sorted)).size > 0) {
        row_log->sorted.at += rest.size;
        while (rows_next(&rest, &row) == ROWS_OK) {
            if (!tree_find(row_log->changed, row.key, NULL))
                tree_put(row_log->changed, (struct tree_item){row.key, IN_VIEW, true});
        }
    }
}

/* ---- hiding the pending changes, on a reader thread ---- */

/* Merges the applied rows of a part with the changed keys of its range. */
struct merge {
    struct store_view *view;
    struct bytes applied;
    struct bytes end; /* of the range */
    struct tree_cursor changed;
    struct tree_item change;
    bool has_change;
    struct buf old_value;
};

static void advance_change(struct merge *merge)
{
    merge->has_change = tree_next(&merge->changed, &merge->change) &&
                        bytes_compare(merge->change.key, merge->end) < 0;
}

/* Returns false at the end. An error stays in the view, and makes the result invalid. */
static bool merge_next(struct merge *merge, struct bytes *key, struct bytes *value)
{
    for (;;) {
        struct bytes rest = merge->applied;
        struct row row;
        bool has_row = rows_next(&rest, &row) == ROWS_OK;
        if (!has_row && !merge->has_change)
            return false;
        int order = !has_row            ? 1
                    : merge->has_change ? bytes_compare(row.key, merge->change.key)
                                        : -1;
        if (order <= 0)
            merge->applied = rest;
        struct tree_item item =
            order < 0 ? (struct tree_item){row.key, row.value, false} : merge->change;
        if (order >= 0)
            advance_change(merge);
        bool is_in_view = item.flag && item.value.size > 0 &&
                          store_view_find(merge->view, item.key, &merge->old_value) == ROW_STEP_ROW;
        *key = item.key;
        *value = is_in_view ? buf_bytes(&merge->old_value) : item.value;
        if (!item.flag || is_in_view)
            return true;
    }
}

static void continue_after(struct row_log_read *read, struct bytes key)
{
    buf_clear(&read->next);
    buf_append(&read->next, key);
    buf_append_u8(&read->next, 0);
}

/* Sets read->next to the key before which the part has all applied rows. */
static void find_end_of_part(struct row_log_read *read)
{
    const struct store_read *part = &read->part;
    struct bytes rest = buf_bytes(&part->rows), last_key = {0};
    struct row row;
    buf_clear(&read->next);
    buf_append(&read->next, buf_bytes(part->complete ? &read->to : &part->next));
    if (!part->complete || !part->is_count_known || part->row_count < part->rows_max)
        return;
    while (rows_next(&rest, &row) == ROWS_OK)
        last_key = row.key;
    continue_after(read, last_key);
}

/* Restored rows may make the result larger than the part, so it has the same limits. */
static void append_merged_rows(struct row_log_read *read, struct merge *merge)
{
    struct bytes key, value;
    size_t size_max = read->rows.size + PART_SIZE;
    for (size_t count = 1; merge_next(merge, &key, &value); count++) {
        rows_append(&read->rows, ROW_PUT, key, value);
        read->row_count++;
        if (read->row_count == read->count_max || count > PART_ROWS || read->rows.size > size_max) {
            continue_after(read, key);
            return;
        }
    }
}

static void take_part(const struct row_log *row_log, struct row_log_read *read)
{
    struct store_read *part = &read->part;
    find_end_of_part(read);
    struct merge merge = {.applied = buf_bytes(&part->rows), .end = buf_bytes(&read->next)};
    if (row_log->job_uses_view) {
        merge.view = row_log->view;
        merge.changed = tree_seek(row_log->changed, part->from);
        advance_change(&merge);
    }
    if (!merge.has_change && read->row_count == 0 && part->row_count <= read->count_max) {
        buf_free(&read->rows); /* One element may have many megabytes, so it is not copied. */
        read->rows = part->rows;
        read->row_count = part->row_count;
        part->rows = (struct buf){0};
    } else {
        append_merged_rows(read, &merge);
    }
    buf_free(&merge.old_value);
    buf_free(&part->rows);
    read->is_complete = read->row_count == read->count_max ||
                        bytes_compare(buf_bytes(&read->next), buf_bytes(&read->to)) >= 0;
}

/* The view is sorted as early as possible, because writers may wait for the last jobs. */
static void run_reads(struct job *job)
{
    struct row_log *row_log = CONTAINER_OF(job, struct row_log, job);
    if (row_log->job_uses_view)
        store_view_sort(row_log->view);
    for (size_t i = 0; i < row_log->read_count; i++) {
        struct row_log_read *read = row_log->reads[i];
        if (!read->is_running)
            continue;
        read->part.job.run(&read->part.job);
        if (read->part.err == STORE_OK)
            take_part(row_log, read);
    }
    if (row_log->job_uses_view)
        store_view_pause(row_log->view);
}

/* ---- reads ---- */

struct row_log_read *row_log_add_range(struct row_log *row_log, struct bytes from, struct bytes to)
{
    ASSERT(!row_log->is_reading && row_log->read_count < PAGE_READS_MAX && to.size > 0);
    struct row_log_read *read = mem_zero(sizeof(*read));
    buf_append(&read->from, from);
    buf_append(&read->to, to);
    read->count_max = SIZE_MAX;
    read->part.rows_max = PART_ROWS;
    read->part.bytes_max = PART_SIZE;
    row_log->reads[row_log->read_count++] = read;
    return read;
}

struct row_log_read *row_log_add_page(struct row_log *row_log, const struct page_read *page)
{
    struct row_log_read *read = row_log_add_range(row_log, page->from, page->to);
    read->count_max = read->part.rows_max = page->row_count;
    read->part.is_count_known = true;
    return read;
}

void row_log_clear_reads(struct row_log *row_log)
{
    ASSERT(!row_log->is_reading);
    while (row_log->read_count > 0) {
        struct row_log_read *read = row_log->reads[--row_log->read_count];
        store_read_fini(&read->part);
        buf_free(&read->rows);
        buf_free(&read->from);
        buf_free(&read->to);
        buf_free(&read->next);
        mem_free(read);
    }
}

/* After an error other than damage, the next job repeats the part. If the first part of a page was
 * not enough, many pending rows may lie between its rows. */
static void end_part(struct row_log *row_log, struct row_log_read *read)
{
    enum store_err err = shard_read_end(row_log->es->shard, &read->part);
    read->is_running = false;
    if (err == STORE_DAMAGED)
        row_log->err = ROW_LOG_DAMAGED;
    if (err != STORE_OK)
        return;
    buf_clear(&read->from);
    buf_append(&read->from, buf_bytes(&read->next));
    read->part.rows_max = 2 * read->part.rows_max < PART_ROWS ? 2 * read->part.rows_max : PART_ROWS;
}

static void end_reads(struct job *job)
{
    struct row_log *row_log = CONTAINER_OF(job, struct row_log, job);
    exec_activate(row_log->es);
    row_log->is_reading = false;
    if (row_log->job_uses_view)
        store_view_end_job(row_log->view);
    for (size_t i = 0; i < row_log->read_count; i++) {
        if (row_log->reads[i]->is_running)
            end_part(row_log, row_log->reads[i]);
    }
    if (row_log->job_uses_view && store_view_error(row_log->view) != NULL)
        row_log->err = ROW_LOG_LOST;
    if (row_log->is_abandoned)
        row_log_free(row_log);
}

static void begin_part(struct row_log *row_log, struct row_log_read *read)
{
    read->part.from = buf_bytes(&read->from);
    read->part.to = buf_bytes(&read->to);
    read->is_running = shard_read_begin(row_log->es->shard, &read->part);
    ASSERT(read->is_running); /* A store that may be viewed is readable. */
}

void row_log_start_reads(struct row_log *row_log)
{
    struct exec_shard *es = row_log->es;
    ASSERT(!row_log->is_reading && row_log->err == ROW_LOG_OK);
    if (row_log->view != NULL && store_view_error(row_log->view) != NULL)
        row_log->err = ROW_LOG_LOST;
    if (row_log->err != ROW_LOG_OK || worker_is_full(es->exec->readers) ||
        !shard_may_view(es->shard))
        return;
    for (size_t i = 0; i < row_log->read_count; i++) {
        if (!row_log->reads[i]->is_complete)
            begin_part(row_log, row_log->reads[i]);
    }
    row_log->job_uses_view = row_log->view != NULL;
    if (row_log->job_uses_view) {
        sort_changes(row_log);
        store_view_begin_job(row_log->view);
    }
    row_log->job = (struct job){.run = run_reads, .done = end_reads};
    row_log->is_reading = worker_submit(es->exec->readers, &row_log->job);
    ASSERT(row_log->is_reading);
}

bool row_log_is_reading(const struct row_log *row_log)
{
    return row_log->is_reading;
}

bool row_log_has_incomplete_reads(const struct row_log *row_log)
{
    for (size_t i = 0; i < row_log->read_count; i++) {
        if (!row_log->reads[i]->is_complete)
            return true;
    }
    return false;
}

#include "ops/bulkload/sorter.h"

#include "base/util/mem.h"
#include "ops/bulkload/key_sort.h"
#include "ops/bulkload/merge.h"

enum {
    MEMORY_DEFAULT = 64 << 20,
    MEMORY_MAX = 1 << 30, /* struct sort_key has offsets of 32 bits */
    /* Each run of a merge has a read buffer. With the default memory, 512 runs are merged at once,
     * so about 25 GB of rows need no second pass. */
    READ_SIZE_MIN = 64 << 10,
    READ_SIZE_MAX = 256 << 10,
    INDEX_STRIDE_MIN = 4096,
    PREFETCH_DISTANCE = 8,
};

/* Where a row of a seekable sorter begins. `prefix` has the first bytes of its key, and zeros. */
struct index_entry {
    uint8_t prefix[32];
    uint64_t offset;
};

struct sorter {
    struct disk *disk;
    char *dir;
    size_t memory_max;
    struct buf rows; /* the rows that are in no run yet (base/codec/rows.h) */
    struct buf keys; /* a struct sort_key for each of them */
    struct run_file file;
    bool is_finished, is_seekable;
    struct buf index; /* array of struct index_entry */
    struct buf repeated_key, error;
};

struct sorter_cursor {
    struct sorter *sorter;
    struct merge *merge;
};

struct sorter *sorter_new(const struct sorter_options *options)
{
    struct sorter *sorter = mem_zero(sizeof(*sorter));
    size_t memory_max = options->memory_max == 0 ? MEMORY_DEFAULT : options->memory_max;
    sorter->disk = options->disk;
    sorter->dir = mem_copy_string(options->dir);
    sorter->memory_max = memory_max < MEMORY_MAX ? memory_max : MEMORY_MAX;
    /* Growing would copy the rows. Pages that are never touched cost nothing. */
    (void)buf_reserve(&sorter->rows, sorter->memory_max);
    (void)buf_reserve(&sorter->keys, sorter->memory_max);
    run_file_open(&sorter->file, sorter->disk, sorter->dir, &sorter->error);
    return sorter;
}

void sorter_free(struct sorter *sorter)
{
    if (sorter == NULL)
        return;
    run_file_close(&sorter->file);
    buf_free(&sorter->rows);
    buf_free(&sorter->keys);
    buf_free(&sorter->index);
    buf_free(&sorter->repeated_key);
    buf_free(&sorter->error);
    mem_free(sorter->dir);
    mem_free(sorter);
}

const char *sorter_error(const struct sorter *sorter)
{
    return sorter->error.size == 0 ? NULL : (const char *)sorter->error.data;
}

struct bytes sorter_repeated_key(const struct sorter *sorter)
{
    return buf_bytes(&sorter->repeated_key);
}

/* ---- adding ---- */

static struct row row_of(const struct sorter *sorter, const struct sort_key *key)
{
    size_t begin = key->offset - ROWS_HEADER_SIZE;
    struct bytes rest = bytes_of(sorter->rows.data + begin, sorter->rows.size - begin);
    struct row row;
    enum rows_err err = rows_next(&rest, &row);
    ASSERT(err == ROWS_OK);
    return row;
}

/* Sorts the rows in memory, and appends the last row of each key to the file. */
static void write_run(struct sorter *sorter)
{
    size_t count = sorter->keys.size / sizeof(struct sort_key);
    if (count == 0)
        return;
    struct sort_key *scratch = (void *)buf_reserve(&sorter->keys, sorter->keys.size);
    struct sort_key *keys = (void *)sorter->keys.data;
    key_sort(sorter->rows.data, keys, scratch, count);
    struct row row = row_of(sorter, &keys[0]);
    for (size_t i = 1; i < count; i++) {
        if (i + PREFETCH_DISTANCE < count) {
            const uint8_t *later = sorter->rows.data + keys[i + PREFETCH_DISTANCE].offset;
            __builtin_prefetch(later - ROWS_HEADER_SIZE);
            __builtin_prefetch(later + 56);
        }
        struct row next = row_of(sorter, &keys[i]);
        if (!bytes_equal(row.key, next.key))
            run_file_append(&sorter->file, &row);
        else if (next.op == ROW_PUT_NEW && sorter->repeated_key.size == 0)
            buf_append(&sorter->repeated_key, next.key);
        row = next;
    }
    run_file_append(&sorter->file, &row);
    run_file_end_run(&sorter->file);
    buf_clear(&sorter->rows);
    buf_clear(&sorter->keys);
}

bool sorter_add(struct sorter *sorter, enum row_op op, struct bytes key, struct bytes value)
{
    ASSERT(!sorter->is_finished && key.size > 0 && key.size <= ROWS_KEY_MAX);
    ASSERT(value.size <= INT32_MAX && (op != ROW_DELETE || value.size == 0));
    if (sorter->error.size > 0)
        return false;
    /* Each row needs its struct sort_key, and a second one while it is sorted. */
    size_t size = ROWS_HEADER_SIZE + key.size + value.size + 2 * sizeof(struct sort_key);
    if (sorter->rows.size + 2 * sorter->keys.size + size > sorter->memory_max)
        write_run(sorter);
    if (size > sorter->memory_max) {
        run_file_append(&sorter->file, &(struct row){op, key, value});
        run_file_end_run(&sorter->file);
    } else {
        struct sort_key *added = (void *)buf_extend(&sorter->keys, sizeof(*added));
        added->offset = (uint32_t)(sorter->rows.size + ROWS_HEADER_SIZE);
        added->size = (uint32_t)key.size;
        rows_append(&sorter->rows, op, key, value);
    }
    return sorter->error.size == 0;
}

/* ---- merging ---- */

/* A read buffer may grow to twice the size that is read. */
static size_t merged_runs_max(const struct sorter *sorter)
{
    size_t count = sorter->memory_max / 2 / READ_SIZE_MIN;
    return count < 2 ? 2 : count;
}

static struct merge *begin_merge(struct sorter *sorter, size_t first, size_t count)
{
    size_t size = sorter->memory_max / 2 / count;
    size = size < READ_SIZE_MIN ? READ_SIZE_MIN : size > READ_SIZE_MAX ? READ_SIZE_MAX : size;
    return merge_new(&sorter->file, first, count, size, &sorter->repeated_key);
}

static struct index_entry index_entry_of(struct bytes key, uint64_t offset)
{
    struct index_entry entry = {.offset = offset};
    if (key.size > 0)
        memcpy(entry.prefix, key.data,
               key.size < sizeof(entry.prefix) ? key.size : sizeof(entry.prefix));
    return entry;
}

/* Merges runs into one run of `merged`. The merge of all runs drops the deletes, and makes the
 * index, which may use a quarter of the memory. */
static void merge_runs(struct sorter *sorter, size_t first, size_t count, struct run_file *merged)
{
    bool is_final = count == run_file_count(&sorter->file);
    uint64_t stride = sorter->file.size / (sorter->memory_max / 4 / sizeof(struct index_entry) + 1);
    uint64_t index_at = 0;
    struct merge *merge = begin_merge(sorter, first, count);
    for (struct row row; merge_next(merge, &row);) {
        if (is_final && row.op == ROW_DELETE)
            continue;
        if (is_final && merged->size >= index_at) {
            struct index_entry entry = index_entry_of(row.key, merged->size);
            buf_append(&sorter->index, bytes_of(&entry, sizeof(entry)));
            index_at = merged->size + (stride > INDEX_STRIDE_MIN ? stride : INDEX_STRIDE_MIN);
        }
        run_file_append(merged, &row);
    }
    merge_free(merge);
    run_file_end_run(merged);
}

/* Replaces the file by one with fewer, longer runs. */
static void merge_into_new_file(struct sorter *sorter)
{
    struct run_file merged;
    size_t count = run_file_count(&sorter->file), max = merged_runs_max(sorter);
    run_file_open(&merged, sorter->disk, sorter->dir, &sorter->error);
    for (size_t first = 0; first < count; first += max)
        merge_runs(sorter, first, count - first < max ? count - first : max, &merged);
    run_file_close(&sorter->file);
    sorter->file = merged;
}

bool sorter_finish(struct sorter *sorter, enum sorter_access access)
{
    ASSERT(!sorter->is_finished);
    sorter->is_finished = true;
    sorter->is_seekable = access == SORTER_SEEKABLE;
    write_run(sorter);
    if (run_file_count(&sorter->file) == 0)
        run_file_end_run(&sorter->file);
    buf_free(&sorter->rows);
    buf_free(&sorter->keys);
    while (sorter->error.size == 0 && run_file_count(&sorter->file) > merged_runs_max(sorter))
        merge_into_new_file(sorter);
    if (sorter->error.size == 0 && sorter->is_seekable)
        merge_into_new_file(sorter);
    return sorter->error.size == 0;
}

/* ---- cursors ---- */

struct sorter_cursor *sorter_cursor_new(struct sorter *sorter)
{
    ASSERT(sorter->is_finished);
    struct sorter_cursor *cursor = mem_alloc(sizeof(*cursor));
    cursor->sorter = sorter;
    cursor->merge = begin_merge(sorter, 0, run_file_count(&sorter->file));
    return cursor;
}

void sorter_cursor_free(struct sorter_cursor *cursor)
{
    if (cursor == NULL)
        return;
    merge_free(cursor->merge);
    mem_free(cursor);
}

void sorter_seek(struct sorter_cursor *cursor, struct bytes from)
{
    ASSERT(cursor->sorter->is_seekable);
    const struct index_entry *index = (const void *)cursor->sorter->index.data;
    struct index_entry wanted = index_entry_of(from, 0);
    size_t low = 0, high = cursor->sorter->index.size / sizeof(*index);
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (memcmp(index[middle].prefix, wanted.prefix, sizeof(wanted.prefix)) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    merge_seek(cursor->merge, low == 0 ? 0 : index[low - 1].offset, from);
}

bool sorter_next(struct sorter_cursor *cursor, struct row *row)
{
    while (merge_next(cursor->merge, row)) {
        if (row->op != ROW_DELETE)
            return true;
    }
    return false;
}

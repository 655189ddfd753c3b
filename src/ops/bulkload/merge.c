#include "ops/bulkload/merge.h"

#include "base/util/endian.h"
#include "base/util/mem.h"

/* A run that has rows left. Its first 16 key bytes decide most comparisons. */
struct source {
    uint64_t prefix[2];
    struct run_reader *reader;
};

struct merge {
    struct run_reader *readers; /* oldest first */
    size_t reader_count;
    struct source *heap; /* a binary heap; the next row is that of heap[0] */
    size_t heap_count;
    enum row_op returned_op; /* 0: the row of heap[0] was not returned yet */
    struct buf returned_key, large;
    struct buf *repeated_key;
};

static bool is_before(const struct source *a, const struct source *b)
{
    if (a->prefix[0] != b->prefix[0])
        return a->prefix[0] < b->prefix[0];
    if (a->prefix[1] != b->prefix[1])
        return a->prefix[1] < b->prefix[1];
    int order = bytes_compare(a->reader->key, b->reader->key);
    return order != 0 ? order < 0 : a->reader > b->reader;
}

static struct source source_of(struct run_reader *reader)
{
    uint8_t padded[16] = {0};
    const uint8_t *at = reader->key.data;
    if (reader->key.size < sizeof(padded))
        at = memcpy(padded, at, reader->key.size);
    return (struct source){{get_be64(at), get_be64(at + 8)}, reader};
}

static void sift_down(struct merge *merge, size_t at)
{
    struct source *heap = merge->heap, moved = heap[at];
    for (size_t child; (child = 2 * at + 1) < merge->heap_count; at = child) {
        if (child + 1 < merge->heap_count && is_before(&heap[child + 1], &heap[child]))
            child++;
        if (!is_before(&heap[child], &moved))
            break;
        heap[at] = heap[child];
    }
    heap[at] = moved;
}

static void fill_heap(struct merge *merge)
{
    merge->heap_count = 0;
    merge->returned_op = 0;
    for (size_t i = 0; i < merge->reader_count; i++) {
        if (run_reader_advance(&merge->readers[i]))
            merge->heap[merge->heap_count++] = source_of(&merge->readers[i]);
    }
    for (size_t at = merge->heap_count / 2; at-- > 0;)
        sift_down(merge, at);
}

struct merge *merge_new(struct run_file *file, size_t first, size_t count, size_t read_size_max,
                        struct buf *repeated_key)
{
    struct merge *merge = mem_zero(sizeof(*merge));
    merge->readers = mem_alloc(count * sizeof(*merge->readers));
    merge->heap = mem_alloc(count * sizeof(*merge->heap));
    merge->reader_count = count;
    merge->repeated_key = repeated_key;
    for (size_t i = 0; i < count; i++)
        merge->readers[i] = (struct run_reader){
            .file = file, .rest = run_file_at(file, first + i), .read_size_max = read_size_max};
    fill_heap(merge);
    return merge;
}

void merge_free(struct merge *merge)
{
    for (size_t i = 0; i < merge->reader_count; i++)
        buf_free(&merge->readers[i].window);
    mem_free(merge->readers);
    mem_free(merge->heap);
    buf_free(&merge->returned_key);
    buf_free(&merge->large);
    mem_free(merge);
}

static void advance_first(struct merge *merge)
{
    struct run_reader *reader = merge->heap[0].reader;
    merge->heap[0] =
        run_reader_advance(reader) ? source_of(reader) : merge->heap[--merge->heap_count];
    sift_down(merge, 0);
}

/* Moves past the row that was returned, and past the older rows with its key. Those are verified
 * as well, because a damaged key could hide a valid row. */
static bool skip_returned_key(struct merge *merge)
{
    struct row older = {.op = merge->returned_op};
    buf_clear(&merge->returned_key);
    buf_append(&merge->returned_key, merge->heap[0].reader->key);
    struct bytes key = buf_bytes(&merge->returned_key);
    advance_first(merge);
    while (merge->heap_count > 0 && bytes_equal(merge->heap[0].reader->key, key)) {
        if (older.op == ROW_PUT_NEW && merge->repeated_key->size == 0)
            buf_append(merge->repeated_key, key);
        if (!run_reader_get(merge->heap[0].reader, &merge->large, &older))
            return false;
        advance_first(merge);
    }
    return true;
}

bool merge_next(struct merge *merge, struct row *row)
{
    const struct buf *error = merge->readers[0].file->error;
    if (error->size > 0 || (merge->returned_op != 0 && !skip_returned_key(merge)))
        return false;
    merge->returned_op = 0;
    if (merge->heap_count == 0 || error->size > 0 ||
        !run_reader_get(merge->heap[0].reader, &merge->large, row))
        return false;
    merge->returned_op = row->op;
    return true;
}

void merge_seek(struct merge *merge, uint64_t offset, struct bytes from)
{
    ASSERT(merge->reader_count == 1);
    run_reader_jump(&merge->readers[0], offset);
    fill_heap(merge);
    while (merge->heap_count > 0 && bytes_compare(merge->readers[0].key, from) < 0)
        advance_first(merge);
}

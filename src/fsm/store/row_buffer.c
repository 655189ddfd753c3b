/* A row buffer does not copy any row. Keys and values stay in the payload of their log entry, which
 * the WAL and slow followers need anyway, so a row is in memory once. */
#include "fsm/store/row_buffer.h"

#include "base/codec/row_key.h"
#include "base/codec/rows.h"
#include "base/util/endian.h"
#include "base/util/mem.h"
#include "fsm/store/meta.h"
#include "fsm/store/split_state.h"

enum {
    ENTRIES_AT_FIRST = 16,
    ROWS_AT_ONCE = 64,
    FREED_SIZE_MAX = 4 << 20, /* of the entries that row_buffer_free_some releases */
};

struct row_buffer *row_buffer_new(uint32_t shard)
{
    struct row_buffer *buffer = mem_zero(sizeof(*buffer));
    buffer->refs = 1;
    buffer->shard = shard;
    buffer->rows = tree_new();
    list_init(&buffer->node);
    return buffer;
}

static void retain_entry(struct row_buffer *buffer, struct entry *entry)
{
    if (buffer->entry_count == buffer->entry_capacity) {
        size_t capacity =
            buffer->entry_capacity == 0 ? ENTRIES_AT_FIRST : buffer->entry_capacity * 2;
        buffer->entries = mem_realloc(buffer->entries, capacity * sizeof(struct entry *));
        buffer->entry_capacity = capacity;
    }
    ASSERT(buffer->entry_count == 0 || buffer->last_index < entry->index);
    buffer->last_index = entry->index;
    buffer->entries[buffer->entry_count++] = entry_retain(entry);
    buffer->payload_size += entry->size;
}

static void note_new_expiry(struct row_counts *counts, struct bytes row_key)
{
    struct row_key key;
    if (row_key_decode(row_key, &key) &&
        (counts->expiry_ms == 0 || key.expire_ms < counts->expiry_ms))
        counts->expiry_ms = key.expire_ms > 0 ? key.expire_ms : 1;
}

/* In LevelDB, each naming row would be a tombstone, which is written and which scans must skip. */
static bool is_naming_row(const struct row *row)
{
    return row->op == ROW_DELETE && row->key.data[0] == ROW_KIND_KEY &&
           row->key.size >= ROW_KEY_K_SIZE && row_ksid_is_naming(get_be32(row->key.data + 1));
}

/* These rows are for the receipts, and for the readers of the log. */
static bool is_only_logged(const struct row *row)
{
    uint8_t kind = row->key.data[0];
    return kind == ROW_KIND_REQUEST || kind == ROW_KIND_CHANGES || kind == ROW_KIND_FINISH ||
           is_naming_row(row);
}

static bool is_ignored(const struct row *row, uint32_t shard)
{
    return meta_is_reserved_key(row->key) ||
           (row->key.data[0] == ROW_KIND_META && split_state_refuses_row(row, shard));
}

bool row_buffer_takes_row(const struct row *row, uint32_t shard)
{
    return !is_only_logged(row) && (row->key.data[0] == ROW_KIND_KEY || !is_ignored(row, shard));
}

/* Returns the same as row_buffer_takes_row. */
static bool count_row(struct row_counts *counts, const struct row *row, uint32_t shard)
{
    uint8_t kind = row->key.data[0];
    if (is_only_logged(row))
        return false;
    counts->rows++;
    if (row->op == ROW_DELETE && (kind == ROW_KIND_KEY || kind == ROW_KIND_ELEMENT))
        counts->deletes_data = true;
    if (kind == ROW_KIND_KEY) {
        counts->key_rows++;
        if (row->op == ROW_PUT_NEW && row->value.size >= KV_LARGE_VALUE_MIN)
            counts->growth += row->value.size;
    } else if (is_ignored(row, shard)) {
        counts->ignored++;
        return false;
    } else if (kind == ROW_KIND_SWEEP && row->op != ROW_DELETE) {
        counts->names_garbage = true;
    } else if (kind == ROW_KIND_EXPIRY && row->op != ROW_DELETE) {
        note_new_expiry(counts, row->key);
    } else if (kind == ROW_KIND_META && split_state_has_key(row->key)) {
        counts->has_split_rows = true;
    }
    return true;
}

void row_buffer_collect_rows(struct tree *tree, const struct entry *entry, uint32_t shard,
                             struct row_counts *counts)
{
    ASSERT(counts->rows == 0);
    struct bytes rest = entry_rows(entry);
    struct tree_item items[ROWS_AT_ONCE];
    size_t count = 0;
    struct row row;
    enum rows_err err;
    while ((err = rows_next(&rest, &row)) == ROWS_OK) {
        if (!count_row(counts, &row, shard) || tree == NULL)
            continue;
        bool deleted = row.op == ROW_DELETE;
        items[count++] = (struct tree_item){.key = row.key, .value = row.value, .flag = deleted};
        if (count == ROWS_AT_ONCE) {
            tree_put_all(tree, items, count);
            count = 0;
        }
    }
    if (count > 0)
        tree_put_all(tree, items, count);
    ASSERT(err == ROWS_END); /* entries are verified when they are created or read */
}

static void add_entry(struct row_buffer *buffer, struct entry *entry,
                      const struct row_counts *counts)
{
    buffer->row_count += counts->rows;
    buffer->key_row_count += counts->key_rows;
    buffer->growth += counts->growth;
    buffer->names_garbage |= counts->names_garbage;
    if (counts->expiry_ms != 0 && counts->expiry_ms < buffer->new_expiry_ms)
        buffer->new_expiry_ms = counts->expiry_ms;
    ASSERT(tree_count_max(buffer->rows) <= buffer->row_count);
    retain_entry(buffer, entry);
}

const struct tree *row_buffer_index(struct row_buffer *buffer)
{
    while (!row_buffer_is_indexed(buffer))
        row_buffer_collect_rows(buffer->rows, buffer->entries[buffer->indexed_count++],
                                buffer->shard, &(struct row_counts){0});
    return buffer->rows;
}

struct row_counts row_buffer_add(struct row_buffer *buffer, struct entry *entry,
                                 size_t unindexed_max)
{
    struct row_counts counts = {0};
    bool is_indexed_now = buffer->row_count >= unindexed_max && row_buffer_is_indexed(buffer);
    row_buffer_collect_rows(is_indexed_now ? buffer->rows : NULL, entry, buffer->shard, &counts);
    add_entry(buffer, entry, &counts);
    buffer->indexed_count += is_indexed_now;
    if (buffer->row_count > unindexed_max)
        (void)row_buffer_index(buffer);
    return counts;
}

void row_buffer_replace_rows(struct row_buffer *buffer, struct tree *rows, struct entry *entry,
                             const struct row_counts *counts)
{
    ASSERT(buffer->refs > 0 && rows != buffer->rows && row_buffer_is_indexed(buffer));
    tree_free(buffer->rows);
    buffer->rows = rows;
    add_entry(buffer, entry, counts);
    buffer->indexed_count = buffer->entry_count;
}

bool row_buffer_free_some(struct row_buffer *buffer, size_t entry_max)
{
    ASSERT(buffer->refs == 0 && list_is_empty(&buffer->node));
    tree_free(buffer->rows);
    buffer->rows = NULL;
    for (size_t size = 0; entry_max > 0 && size < FREED_SIZE_MAX && buffer->entry_count > 0;
         entry_max--) {
        struct entry *entry = buffer->entries[--buffer->entry_count];
        buffer->payload_size -= entry->size;
        size += entry->size;
        entry_release(entry);
    }
    if (buffer->entry_count > 0)
        return false;
    ASSERT(buffer->payload_size == 0);
    mem_free(buffer->entries);
    mem_free(buffer);
    return true;
}

/* Returns the approximate memory in bytes. The index of a buffer that is being freed no longer
 * exists. */
size_t row_buffer_memory(const struct row_buffer *buffer)
{
    size_t index = buffer->rows == NULL ? 0 : tree_memory(buffer->rows);
    size_t entries = buffer->entry_count * sizeof(struct entry);
    return index + entries + buffer->entry_capacity * sizeof(struct entry *) + buffer->payload_size;
}

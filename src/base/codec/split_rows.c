#include "base/codec/split_rows.h"

#include "base/codec/fields.h"
#include "base/codec/row_key.h"

void slot_table_append(struct buf *out, const struct slot_table *table)
{
    for (uint32_t shard = 0; shard < table->shard_count; shard++) {
        put_u16(out, table->ranges[shard].first);
        put_u16(out, table->ranges[shard].last);
    }
}

bool slot_table_decode(struct bytes value, struct slot_table *out)
{
    struct fields fields = fields_of(value);
    bool is_taken[SLOT_COUNT] = {0};
    uint32_t taken_count = 0;
    for (out->shard_count = 0; fields.rest.size > 0; out->shard_count++) {
        struct slot_range range;
        range.first = read_u16(&fields);
        range.last = read_u16(&fields);
        if (out->shard_count == SLOT_TABLE_SHARDS_MAX || range.first > range.last ||
            range.last >= SLOT_COUNT)
            return false;
        for (uint32_t slot = range.first; slot <= range.last; slot++, taken_count++) {
            if (is_taken[slot])
                return false;
            is_taken[slot] = true;
        }
        out->ranges[out->shard_count] = range;
    }
    return !fields.is_short && taken_count == SLOT_COUNT;
}

void pending_split_append(struct buf *out, const struct pending_split *split)
{
    put_u64(out, split->index);
    put_u64(out, split->term);
    put_u32(out, split->child);
    buf_append(out, split->child_rows);
}

bool pending_split_decode(struct bytes value, struct pending_split *out)
{
    struct fields fields = fields_of(value);
    out->index = read_u64(&fields);
    out->term = read_u64(&fields);
    out->child = read_u32(&fields);
    out->child_rows = fields.rest;
    struct row row;
    struct row_key key;
    enum rows_err err;
    while ((err = rows_next(&fields.rest, &row)) == ROWS_OK) {
        if (row.op != ROW_PUT || !row_key_decode(row.key, &key) || key.kind != ROW_KIND_KEYSPACE)
            return false;
    }
    return err == ROWS_END && !fields.is_short && out->index > 0 && out->child > 0 &&
           out->child < SLOT_TABLE_SHARDS_MAX;
}

bool rows_are_split(struct bytes rows)
{
    struct row row;
    bool has_row = rows_next(&rows, &row) == ROWS_OK;
    if (has_row && row.key.data[0] == ROW_KIND_CHANGES)
        has_row = rows_next(&rows, &row) == ROWS_OK;
    return has_row && row.op != ROW_DELETE && bytes_equal(row.key, SPLIT_PENDING_KEY);
}

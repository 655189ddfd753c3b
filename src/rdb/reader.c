#include "rdb/reader.h"

bool rdb_begin_plain_parts(struct rdb_reader *reader, uint64_t parts_per_item)
{
    uint64_t count;
    if (!rdb_read_size(&reader->rest, &count) || count == 0 || count > reader->rest.size)
        return false;
    reader->left = count * parts_per_item;
    return true;
}

bool rdb_begin_packed_parts(struct rdb_reader *reader, enum packed_form form)
{
    reader->is_packed = true;
    return rdb_read_string(&reader->rest, &reader->packed_text) &&
           packed_open(&reader->packed, form, buf_bytes(&reader->packed_text));
}

static bool read_part_without_size_check(struct rdb_reader *reader)
{
    if (reader->is_packed)
        return packed_next(&reader->packed, &reader->part);
    if (reader->left == 0 || !rdb_read_string(&reader->rest, &reader->part))
        return false;
    reader->left--;
    return true;
}

bool rdb_read_part(struct rdb_reader *reader)
{
    if (reader->text_size > RDB_TEXT_MAX || !read_part_without_size_check(reader))
        return false;
    reader->text_size += reader->part.size + RDB_PART_SIZE;
    return true;
}

void rdb_save_part(struct rdb_reader *reader, struct buf *kept)
{
    struct buf old = *kept;
    *kept = reader->part;
    reader->part = old;
}

bool rdb_has_read_all_parts(const struct rdb_reader *reader)
{
    return reader->is_packed ? packed_is_at_end(&reader->packed) : reader->left == 0;
}

void rdb_reader_free(struct rdb_reader *reader)
{
    buf_free(&reader->part);
    buf_free(&reader->packed_text);
}

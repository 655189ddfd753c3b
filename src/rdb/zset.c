/* Sorted sets in the formats of Redis: members that alternate with their scores. */
#include "base/number.h"
#include "rdb/codec.h"
#include "types/zset/zset.h"

static bool read_score(struct rdb_reader *reader, uint8_t format, double *score)
{
    if (format == RDB_ZSET_2)
        return rdb_read_double(&reader->rest, score);
    if (format == RDB_ZSET)
        return rdb_read_old_double(&reader->rest, score);
    return rdb_read_part(reader) && number_parse_double(buf_bytes(&reader->part), score);
}

static bool read_members(struct rdb_reader *reader, uint8_t format, struct edit *edit)
{
    struct buf member = {0};
    double score;
    bool is_valid = true;
    zset_reserve(edit, reader->left);
    while (is_valid && rdb_read_part(reader)) {
        rdb_save_part(reader, &member);
        is_valid = read_score(reader, format, &score) && zset_put(edit, buf_bytes(&member), score);
    }
    buf_free(&member);
    return is_valid && rdb_has_read_all_parts(reader);
}

static bool read_zset(struct rdb_reader *reader, uint8_t format, struct edit *edit)
{
    enum packed_form form = format == RDB_ZSET_ZIPLIST ? PACKED_ZIPLIST : PACKED_LISTPACK;
    bool is_plain = format == RDB_ZSET || format == RDB_ZSET_2;
    bool has_begun =
        is_plain ? rdb_begin_plain_parts(reader, 1) : rdb_begin_packed_parts(reader, form);
    return has_begun && read_members(reader, format, edit);
}

static bool accepts(uint8_t format, struct bytes input)
{
    (void)input;
    return format == RDB_ZSET || format == RDB_ZSET_2 || format == RDB_ZSET_ZIPLIST ||
           format == RDB_ZSET_LISTPACK;
}

const struct rdb_codec zset_codec = {.accepts = accepts, .read = read_zset};

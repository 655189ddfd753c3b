/* Sorted sets in the formats of Redis: members that alternate with their scores. */
#include "base/util/number.h"
#include "data/rdb/codec.h"
#include "data/zset/zset.h"

static bool read_score(struct rdb_reader *reader, double *score)
{
    if (reader->format == RDB_ZSET_2)
        return rdb_read_double(&reader->rest, score);
    if (reader->format == RDB_ZSET)
        return rdb_read_old_double(&reader->rest, score);
    int64_t integer;
    if (!rdb_read_part(reader))
        return false;
    if (!number_parse_i64(buf_bytes(&reader->part), &integer))
        return number_parse_double(buf_bytes(&reader->part), score);
    *score = (double)integer;
    return true;
}

static bool read_member(struct rdb_reader *reader, struct edit *edit)
{
    double score;
    if (!rdb_read_part_into(reader, &reader->name) || !read_score(reader, &score))
        return false;
    struct bytes member = buf_bytes(&reader->name);
    if (rdb_may_repeat_name(reader, edit, member))
        return zset_put(edit, member, score);
    zset_add_new(edit, member, score);
    return true;
}

static enum rdb_step read_step(struct rdb_reader *reader, struct edit *edit)
{
    if (reader->format == RDB_ZSET || reader->format == RDB_ZSET_2)
        return rdb_step_items(reader, edit, read_member, zset_reserve);
    enum packed_form form = reader->format == RDB_ZSET_ZIPLIST ? PACKED_ZIPLIST : PACKED_LISTPACK;
    return rdb_done_if(rdb_read_packed(reader, edit, form, read_member));
}

static bool accepts(uint8_t format, struct bytes input)
{
    (void)input;
    return format == RDB_ZSET || format == RDB_ZSET_2 || format == RDB_ZSET_ZIPLIST ||
           format == RDB_ZSET_LISTPACK;
}

const struct rdb_codec zset_codec = {.accepts = accepts, .read_step = read_step};

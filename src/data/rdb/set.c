/* Sets in the formats of Redis: plain members, a listpack, or an array of integers. */
#include "base/util/endian.h"
#include "base/util/number.h"
#include "data/rdb/codec.h"
#include "data/set/set.h"

static bool read_member(struct rdb_reader *reader, struct edit *edit)
{
    if (!rdb_read_part(reader))
        return false;
    struct bytes member = buf_bytes(&reader->part);
    if (rdb_may_repeat_name(reader, edit, member))
        return set_add(edit, member);
    set_add_new(edit, member);
    return true;
}

/* Reads a set of integers: a string that contains encoding:le32 count:le32 and the integers. */
static bool read_intset(struct rdb_reader *reader, struct edit *edit)
{
    struct bytes set, head;
    if (!rdb_read_part(reader))
        return false;
    set = buf_bytes(&reader->part);
    if (!rdb_read_bytes(&set, 8, &head))
        return false;
    uint32_t width = get_le32(head.data), count = get_le32(head.data + 4);
    if ((width != 2 && width != 4 && width != 8) || set.size != (size_t)count * width)
        return false;
    for (uint32_t i = 0; i < count; i++) {
        const uint8_t *at = set.data + (size_t)i * width;
        int64_t value = width == 2   ? (int16_t)get_le16(at)
                        : width == 4 ? (int32_t)get_le32(at)
                                     : (int64_t)get_le64(at);
        char text[NUMBER_INTEGER_SIZE_MAX];
        if (!set_add(edit, bytes_of(text, number_format_i64(text, value))))
            return false;
    }
    return true;
}

static enum rdb_step read_step(struct rdb_reader *reader, struct edit *edit)
{
    if (reader->format == RDB_SET)
        return rdb_step_items(reader, edit, read_member, set_reserve);
    if (reader->format == RDB_SET_INTSET)
        return rdb_done_if(read_intset(reader, edit));
    return rdb_done_if(rdb_read_packed(reader, edit, PACKED_LISTPACK, read_member));
}

static bool accepts(uint8_t format, struct bytes input)
{
    (void)input;
    return format == RDB_SET || format == RDB_SET_INTSET || format == RDB_SET_LISTPACK;
}

const struct rdb_codec set_codec = {.accepts = accepts, .read_step = read_step};

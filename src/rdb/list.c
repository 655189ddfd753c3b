/* Lists in the formats of Redis: plain elements, one ziplist, or nodes that are packed strings. */
#include "rdb/codec.h"
#include "types/list/list.h"

static bool read_elements(struct rdb_reader *reader, struct edit *edit)
{
    while (rdb_read_part(reader))
        list_push(edit, buf_bytes(&reader->part), false);
    return rdb_has_read_all_parts(reader);
}

/* Reads a node of a list: a packed string of elements, or one large element. */
static bool read_list_node(struct rdb_reader *reader, uint8_t format, struct edit *edit)
{
    enum { PLAIN = 1, PACKED = 2 };
    uint64_t kind = PACKED;
    if (format == RDB_LIST_QUICKLIST_2 && !rdb_read_size(&reader->rest, &kind))
        return false;
    if (kind == PLAIN) {
        reader->is_packed = false;
        reader->left = 1;
        if (!rdb_read_part(reader))
            return false;
        list_push(edit, buf_bytes(&reader->part), false);
        return true;
    }
    if (kind != PACKED ||
        !rdb_begin_packed_parts(reader,
                                format == RDB_LIST_QUICKLIST_2 ? PACKED_LISTPACK : PACKED_ZIPLIST))
        return false;
    while (rdb_read_part(reader))
        list_push(edit, buf_bytes(&reader->part), false);
    return packed_is_at_end(&reader->packed);
}

static bool read_quicklist(struct rdb_reader *reader, uint8_t format, struct edit *edit)
{
    uint64_t nodes;
    bool is_valid = rdb_read_size(&reader->rest, &nodes);
    for (; is_valid && nodes > 0; nodes--)
        is_valid = read_list_node(reader, format, edit);
    return is_valid;
}

static bool read_list(struct rdb_reader *reader, uint8_t format, struct edit *edit)
{
    if (format == RDB_LIST_QUICKLIST || format == RDB_LIST_QUICKLIST_2)
        return read_quicklist(reader, format, edit);
    bool has_begun = format == RDB_LIST ? rdb_begin_plain_parts(reader, 1)
                                        : rdb_begin_packed_parts(reader, PACKED_ZIPLIST);
    return has_begun && read_elements(reader, edit);
}

static bool accepts(uint8_t format, struct bytes input)
{
    (void)input;
    return format == RDB_LIST || format == RDB_LIST_ZIPLIST || format == RDB_LIST_QUICKLIST ||
           format == RDB_LIST_QUICKLIST_2;
}

const struct rdb_codec list_codec = {.accepts = accepts, .read = read_list};

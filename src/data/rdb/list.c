/* Lists in the formats of Redis: plain elements, one ziplist, or nodes that are packed strings. */
#include "data/list/list.h"
#include "data/rdb/codec.h"

static bool read_element(struct rdb_reader *reader, struct edit *edit)
{
    if (!rdb_read_part(reader))
        return false;
    list_push(edit, buf_bytes(&reader->part), false);
    return true;
}

/* Reads a node of a list: a packed string of elements, or one large element. */
static bool read_node(struct rdb_reader *reader, struct edit *edit)
{
    enum { PLAIN = 1, PACKED = 2 };
    uint64_t kind;
    if (reader->format == RDB_LIST_QUICKLIST)
        return rdb_read_packed(reader, edit, PACKED_ZIPLIST, read_element);
    if (!rdb_read_size(&reader->rest, &kind))
        return false;
    if (kind == PLAIN)
        return read_element(reader, edit);
    return kind == PACKED && rdb_read_packed(reader, edit, PACKED_LISTPACK, read_element);
}

static enum rdb_step read_step(struct rdb_reader *reader, struct edit *edit)
{
    if (reader->format == RDB_LIST_ZIPLIST)
        return rdb_done_if(rdb_read_packed(reader, edit, PACKED_ZIPLIST, read_element));
    return rdb_step_items(reader, edit, reader->format == RDB_LIST ? read_element : read_node,
                          NULL);
}

static bool accepts(uint8_t format, struct bytes input)
{
    (void)input;
    return format == RDB_LIST || format == RDB_LIST_ZIPLIST || format == RDB_LIST_QUICKLIST ||
           format == RDB_LIST_QUICKLIST_2;
}

const struct rdb_codec list_codec = {.accepts = accepts, .read_step = read_step};

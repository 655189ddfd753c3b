/* DUMP. Values are written in the oldest formats, which every version of Redis can read. A hash
 * with expiring fields needs the newer format of Redis 7.4, which restore.c describes. */
#include "commands/generic/dump.h"

#include "base/endian.h"
#include "rdb/rdb.h"
#include "commands/call.h"
#include "commands/generic/generic_commands.h"
#include "types/hash/hash.h"
#include "types/list/list.h"
#include "types/set/set.h"
#include "types/string/string.h"
#include "types/zset/zset.h"

/* ---- writing ---- */

static void dump_list(const struct value *list, struct buf *out)
{
    struct list_walk walk = list_walk_begin(list, 0, false);
    struct list_item item;
    buf_append_u8(out, RDB_LIST);
    rdb_put_size(out, list->count);
    while (list_next(&walk, &item))
        rdb_put_string(out, item.element);
}

static void dump_set(const struct value *set, struct buf *out)
{
    struct set_item item;
    buf_append_u8(out, RDB_SET);
    rdb_put_size(out, set->count);
    for (uint64_t cursor = 0; set_next(set, &cursor, &item);)
        rdb_put_string(out, item.member);
}

static void dump_zset(const struct value *zset, struct buf *out)
{
    struct zset_walk walk = zset_walk_begin(zset, 0, zset->count, true);
    struct zset_item item;
    buf_append_u8(out, RDB_ZSET_2);
    rdb_put_size(out, zset->count);
    while (zset_next(&walk, &item)) {
        rdb_put_string(out, item.member);
        rdb_put_double(out, item.score);
    }
}

/* Returns the earliest expiry of all fields, or 0 if no field expires. value_earliest_expiry_ms
 * would return only a lower bound. */
static int64_t earliest_expire_ms(const struct value *hash)
{
    int64_t earliest_ms = 0;
    struct hash_item item;
    if (value_earliest_expiry_ms(hash) == 0)
        return 0;
    for (uint64_t cursor = 0; hash_next(hash, &cursor, &item);) {
        if (item.expire_ms != 0 && (earliest_ms == 0 || item.expire_ms < earliest_ms))
            earliest_ms = item.expire_ms;
    }
    return earliest_ms;
}

static void dump_hash(const struct value *hash, struct buf *out)
{
    struct hash_item item;
    int64_t earliest_ms = earliest_expire_ms(hash);
    buf_append_u8(out, earliest_ms == 0 ? RDB_HASH : RDB_HASH_DUE);
    if (earliest_ms != 0)
        put_le64(buf_extend(out, 8), (uint64_t)earliest_ms);
    rdb_put_size(out, hash->count);
    for (uint64_t cursor = 0; hash_next(hash, &cursor, &item);) {
        if (earliest_ms != 0)
            rdb_put_size(out,
                         item.expire_ms == 0 ? 0 : (uint64_t)(item.expire_ms - earliest_ms) + 1);
        rdb_put_string(out, item.field);
        rdb_put_string(out, item.value);
    }
}

static void dump_value(const struct dump_source *source, struct buf *out)
{
    switch ((enum object_type)source->type) {
    case TYPE_STRING:
        buf_append_u8(out, RDB_STRING);
        rdb_put_string(out, source->text);
        return;
    case TYPE_LIST:
        dump_list(source->value, out);
        return;
    case TYPE_SET:
        dump_set(source->value, out);
        return;
    case TYPE_ZSET:
        dump_zset(source->value, out);
        return;
    case TYPE_HASH:
        dump_hash(source->value, out);
        return;
    case TYPE_STREAM:
        dump_stream(source->value, out);
        return;
    case TYPE_NONE:
    case TYPE_COUNT:
        break;
    }
    UNREACHABLE();
}

struct dump_source dump_source_of(const struct object *object, char *scratch)
{
    ASSERT(object->state == OBJECT_LOADED);
    struct dump_source source = {.type = object->type};
    if (object->type == TYPE_STRING)
        source.text = string_value(object, scratch);
    else
        source.value = object_tail_pointer(object);
    return source;
}

void dump_write(const struct dump_source *source, struct buf *out)
{
    ASSERT(out->size == 0);
    dump_value(source, out);
    rdb_put_footer(out, out->data[0] == RDB_HASH_DUE ? RDB_VERSION_DUE : RDB_VERSION_WRITTEN);
}

void generic_dump(struct call *c)
{
    enum { BYTES_PER_WORK = 256 }; /* Each byte is copied twice, and is part of the checksum. */
    const struct object *object = call_find(c, c->argv[1]);
    char scratch[STRING_INT_TEXT_MAX];
    struct buf payload = {0};
    if (object == NULL) {
        reply_null(&c->reply);
        return;
    }
    struct dump_source source = dump_source_of(object, scratch);
    size_t size = source.value != NULL ? value_memory(source.value) : source.text.size;
    if (!call_expect_work(c, size / BYTES_PER_WORK))
        return;
    dump_write(&source, &payload);
    reply_bulk(&c->reply, buf_bytes(&payload));
    buf_free(&payload);
}

/* Hashes in the formats of Redis and Valkey. These are the formats of hashes with expiring fields;
 * times are in Unix ms:
 *
 *   RDB_HASH_DUE           earliest:le64 count (after:size field value)*
 *   RDB_HASH_LISTPACK_DUE  earliest:le64 listpack of (field value time)*
 *   RDB_HASH_VALKEY        count (field value time:le64)*
 *
 * `after` is the difference between the field's expiry and `earliest`, plus 1. For a field without
 * an expiry, `after` is 0, and `time` is 0, or -1 in the format of Valkey. */
#include "base/util/number.h"
#include "data/hash/hash.h"
#include "data/rdb/codec.h"

static bool read_relative_expiry(struct rdb_reader *reader, int64_t *expire_ms)
{
    uint64_t after;
    if (!rdb_read_size(&reader->rest, &after))
        return false;
    *expire_ms = 0;
    return after == 0 ||
           (!__builtin_add_overflow(reader->earliest_ms, after - 1, expire_ms) && *expire_ms > 0);
}

static bool read_absolute_expiry(struct rdb_reader *reader, int64_t *expire_ms)
{
    uint64_t time;
    if (!rdb_read_le64(&reader->rest, &time))
        return false;
    *expire_ms = time == UINT64_MAX ? 0 : (int64_t)time;
    return time == UINT64_MAX || *expire_ms > 0;
}

static bool read_packed_expiry(struct rdb_reader *reader, int64_t *expire_ms)
{
    return rdb_read_part(reader) && number_parse_i64(buf_bytes(&reader->part), expire_ms) &&
           *expire_ms >= 0;
}

/* Returns false if the field exists. */
static bool add_field(struct rdb_reader *reader, struct edit *edit, int64_t expire_ms)
{
    struct bytes field = buf_bytes(&reader->name), value = buf_bytes(&reader->value);
    expire_ms = expire_ms < HASH_EXPIRE_MAX ? expire_ms : HASH_EXPIRE_MAX;
    if (rdb_may_repeat_name(reader, edit, field))
        return hash_put(edit, field, value, expire_ms);
    hash_add_new(edit, field, value, expire_ms);
    return true;
}

static bool read_field(struct rdb_reader *reader, struct edit *edit)
{
    uint8_t format = reader->format;
    int64_t expire_ms = 0;
    return (format != RDB_HASH_DUE || read_relative_expiry(reader, &expire_ms)) &&
           rdb_read_part_into(reader, &reader->name) &&
           rdb_read_part_into(reader, &reader->value) &&
           (format != RDB_HASH_VALKEY || read_absolute_expiry(reader, &expire_ms)) &&
           (format != RDB_HASH_LISTPACK_DUE || read_packed_expiry(reader, &expire_ms)) &&
           add_field(reader, edit, expire_ms);
}

/* These formats have the entries of a packed hash, in the same order. */
static bool read_pairs(struct rdb_reader *reader, struct edit *edit, enum packed_form form)
{
    size_t longest_size;
    struct pack *pairs = rdb_read_pack(reader, form, &longest_size);
    return pairs != NULL && hash_fill(edit, pairs, longest_size);
}

static enum rdb_step read_step(struct rdb_reader *reader, struct edit *edit)
{
    uint8_t format = reader->format;
    bool has_earliest = format == RDB_HASH_DUE || format == RDB_HASH_LISTPACK_DUE;
    if (has_earliest && !reader->has_begun && !rdb_read_le64(&reader->rest, &reader->earliest_ms))
        return RDB_STEP_FAILED;
    if (format == RDB_HASH || format == RDB_HASH_DUE || format == RDB_HASH_VALKEY)
        return rdb_step_items(reader, edit, read_field, hash_reserve);
    if (format == RDB_HASH_LISTPACK_DUE)
        return rdb_done_if(rdb_read_packed(reader, edit, PACKED_LISTPACK, read_field));
    enum packed_form form = format == RDB_HASH_ZIPMAP    ? PACKED_ZIPMAP
                            : format == RDB_HASH_ZIPLIST ? PACKED_ZIPLIST
                                                         : PACKED_LISTPACK;
    return rdb_done_if(read_pairs(reader, edit, form));
}

static bool accepts(uint8_t format, struct bytes input)
{
    (void)input;
    return format == RDB_HASH || format == RDB_HASH_ZIPMAP || format == RDB_HASH_ZIPLIST ||
           format == RDB_HASH_LISTPACK || format == RDB_HASH_VALKEY || format == RDB_HASH_DUE ||
           format == RDB_HASH_LISTPACK_DUE;
}

const struct rdb_codec hash_codec = {.accepts = accepts, .read_step = read_step};

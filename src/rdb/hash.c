/* Hashes in the formats of Redis and Valkey. These are the formats of hashes with expiring fields;
 * times are in Unix ms:
 *
 *   RDB_HASH_DUE           earliest:le64 count (after:size field value)*
 *   RDB_HASH_LISTPACK_DUE  earliest:le64 listpack of (field value time)*
 *   RDB_HASH_VALKEY        count (field value time:le64)*
 *
 * `after` is the difference between the field's expiry and `earliest`, plus 1. For a field without
 * an expiry, `after` is 0, and `time` is 0, or -1 in the format of Valkey. */
#include "base/number.h"
#include "rdb/codec.h"
#include "types/hash/hash.h"

static bool read_fields(struct rdb_reader *reader, struct edit *edit)
{
    struct buf field = {0};
    bool is_valid = true;
    hash_reserve(edit, reader->left / 2);
    while (is_valid && rdb_read_part(reader)) {
        rdb_save_part(reader, &field);
        is_valid =
            rdb_read_part(reader) && hash_put(edit, buf_bytes(&field), buf_bytes(&reader->part), 0);
    }
    buf_free(&field);
    return is_valid && rdb_has_read_all_parts(reader);
}

struct expiring_field {
    struct buf field, value;
    int64_t expire_ms; /* 0 if the field has no expiry */
};

static bool read_relative_expiry(struct rdb_reader *reader, uint64_t earliest_ms,
                                 int64_t *expire_ms)
{
    uint64_t after;
    if (!rdb_read_size(&reader->rest, &after))
        return false;
    *expire_ms = 0;
    return after == 0 ||
           (!__builtin_add_overflow(earliest_ms, after - 1, expire_ms) && *expire_ms > 0);
}

static bool read_absolute_expiry(struct rdb_reader *reader, int64_t *expire_ms)
{
    uint64_t time;
    if (!rdb_read_le64(&reader->rest, &time))
        return false;
    *expire_ms = time == UINT64_MAX ? 0 : (int64_t)time;
    return time == UINT64_MAX || *expire_ms > 0;
}

static bool read_expiring_field(struct rdb_reader *reader, uint8_t format, uint64_t earliest_ms,
                                struct expiring_field *next)
{
    if (format == RDB_HASH_DUE && !read_relative_expiry(reader, earliest_ms, &next->expire_ms))
        return false;
    if (!rdb_read_part(reader))
        return false;
    rdb_save_part(reader, &next->field);
    if (!rdb_read_part(reader))
        return false;
    rdb_save_part(reader, &next->value);
    if (format == RDB_HASH_VALKEY)
        return read_absolute_expiry(reader, &next->expire_ms);
    return format == RDB_HASH_DUE ||
           (rdb_read_part(reader) && number_parse_i64(buf_bytes(&reader->part), &next->expire_ms) &&
            next->expire_ms >= 0);
}

static bool read_expiring_hash(struct rdb_reader *reader, uint8_t format, struct edit *edit)
{
    uint64_t earliest_ms = 0;
    struct expiring_field next = {0};
    if (format != RDB_HASH_VALKEY && !rdb_read_le64(&reader->rest, &earliest_ms))
        return false;
    bool is_valid = format == RDB_HASH_LISTPACK_DUE
                        ? rdb_begin_packed_parts(reader, PACKED_LISTPACK)
                        : rdb_begin_plain_parts(reader, 2);
    if (is_valid)
        hash_reserve(edit, reader->left / 2);
    while (is_valid && !rdb_has_read_all_parts(reader))
        is_valid = read_expiring_field(reader, format, earliest_ms, &next) &&
                   hash_put(edit, buf_bytes(&next.field), buf_bytes(&next.value), next.expire_ms);
    buf_free(&next.field);
    buf_free(&next.value);
    return is_valid;
}

static bool read_hash(struct rdb_reader *reader, uint8_t format, struct edit *edit)
{
    switch (format) {
    case RDB_HASH:
        return rdb_begin_plain_parts(reader, 2) && read_fields(reader, edit);
    case RDB_HASH_ZIPMAP:
        return rdb_begin_packed_parts(reader, PACKED_ZIPMAP) && read_fields(reader, edit);
    case RDB_HASH_ZIPLIST:
        return rdb_begin_packed_parts(reader, PACKED_ZIPLIST) && read_fields(reader, edit);
    case RDB_HASH_LISTPACK:
        return rdb_begin_packed_parts(reader, PACKED_LISTPACK) && read_fields(reader, edit);
    default:
        return read_expiring_hash(reader, format, edit);
    }
}

static bool accepts(uint8_t format, struct bytes input)
{
    (void)input;
    return format == RDB_HASH || format == RDB_HASH_ZIPMAP || format == RDB_HASH_ZIPLIST ||
           format == RDB_HASH_LISTPACK || format == RDB_HASH_VALKEY || format == RDB_HASH_DUE ||
           format == RDB_HASH_LISTPACK_DUE;
}

const struct rdb_codec hash_codec = {.accepts = accepts, .read = read_hash};

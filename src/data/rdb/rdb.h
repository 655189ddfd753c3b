/* The basic items of the RDB format of Redis: sizes, strings, numbers, listpacks and the footer of
 * a payload. value.h combines them to values. Reading checks everything (L11). */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

enum rdb_type {
    RDB_STRING = 0,
    RDB_LIST = 1,
    RDB_SET = 2,
    RDB_ZSET = 3, /* scores as text */
    RDB_HASH = 4,
    RDB_ZSET_2 = 5, /* scores as doubles */
    RDB_MODULE = 7,
    RDB_HASH_ZIPMAP = 9,
    RDB_LIST_ZIPLIST = 10,
    RDB_SET_INTSET = 11,
    RDB_ZSET_ZIPLIST = 12,
    RDB_HASH_ZIPLIST = 13,
    RDB_LIST_QUICKLIST = 14,
    RDB_STREAM = 15,
    RDB_HASH_LISTPACK = 16,
    RDB_ZSET_LISTPACK = 17,
    RDB_LIST_QUICKLIST_2 = 18,
    RDB_STREAM_2 = 19,
    RDB_SET_LISTPACK = 20,
    RDB_STREAM_3 = 21,
    RDB_HASH_VALKEY = 22, /* fields with a TTL; only in RDB_VERSION_VALKEY */
    RDB_HASH_DUE = 24,    /* fields with a TTL */
    RDB_HASH_LISTPACK_DUE = 25,
    RDB_STREAM_4 = 26, /* with the message history */
    RDB_STREAM_5 = 27, /* with released entries */
    RDB_ARRAY = 28,
};

enum {
    RDB_VERSION_MAX = 15,    /* Redis 8.10 */
    RDB_VERSION_VALKEY = 80, /* Valkey 9.0, whose numbering differs from that of Redis after 11 */
    RDB_VERSION_VALKEY_MAX = 81,
    RDB_VERSION_WRITTEN = 10, /* most payloads have this version, so that Redis 7.0 can read them */
    /* The version of Redis 7.4, for values that older versions cannot represent. */
    RDB_VERSION_DUE = 12,
    RDB_FOOTER_SIZE = 10, /* version:le16 crc64:le64 */
};

/* ---- writing ---- */

void rdb_put_size(struct buf *out, uint64_t size);
void rdb_put_string(struct buf *out, struct bytes bytes);
void rdb_put_double(struct buf *out, double value);
void rdb_put_footer(struct buf *out, uint16_t version); /* the checksum covers the whole buffer */

/* ---- reading ----
 *
 * Each function removes the bytes that it reads from *rest. It returns false if they are missing or
 * damaged. If they are missing, *rest is then empty. So a failure that leaves bytes is damage. */

/* Removes the footer from a complete payload. Returns false if the checksum is wrong or the version
 * is unknown. */
MUST_USE bool rdb_read_footer(struct bytes *payload, uint16_t *version);

MUST_USE static inline bool rdb_read_bytes(struct bytes *rest, size_t size, struct bytes *value)
{
    if (rest->size < size) {
        rest->size = 0;
        return false;
    }
    *value = bytes_of(rest->data, size);
    *rest = bytes_of(rest->data + size, rest->size - size);
    return true;
}

MUST_USE static inline bool rdb_read_u8(struct bytes *rest, uint8_t *value)
{
    struct bytes byte;
    if (!rdb_read_bytes(rest, 1, &byte))
        return false;
    *value = byte.data[0];
    return true;
}

MUST_USE bool rdb_read_size(struct bytes *rest, uint64_t *size);
MUST_USE bool rdb_read_le64(struct bytes *rest, uint64_t *value);

/* Reads a signed little-endian integer of `width` bytes (1 to 8). */
MUST_USE bool rdb_read_int(struct bytes *rest, uint32_t width, int64_t *value);

/* rdb_set_text_to_int replaces *text by the digits of `value`. rdb_read_int_as_text does so with
 * the result of rdb_read_int. */
void rdb_set_text_to_int(struct buf *text, int64_t value);
MUST_USE bool rdb_read_int_as_text(struct bytes *rest, uint32_t width, struct buf *text);

struct rdb_string_head {
    uint32_t
        integer_width; /* not 0: an integer of this many bytes follows, and nothing else is set */
    bool is_compressed;
    size_t size;        /* of the string */
    size_t stored_size; /* of the bytes that follow the head */
};

MUST_USE bool rdb_read_string_head(struct bytes *rest, struct rdb_string_head *head);

enum { RDB_LZF_DISTANCE_MAX = 8192 }; /* how far back compressed data refers to earlier output */

/* Appends decompressed bytes to `out` until it has at least `size` bytes, or *rest has no complete
 * command any more. Returns false if the data is damaged. */
MUST_USE bool rdb_decompress(struct bytes *rest, size_t size, struct buf *out);

/* Reads a string into *value. Integers are converted to text, and compressed strings are
 * decompressed. */
MUST_USE bool rdb_read_string(struct bytes *rest, struct buf *value);
MUST_USE bool rdb_read_double(struct bytes *rest, double *value);
/* Reads a score in the old text form of RDB_ZSET. */
MUST_USE bool rdb_read_old_double(struct bytes *rest, double *value);

/* ---- listpacks ---- */

void listpack_begin(struct buf *out); /* appends the head; listpack_end completes it */
void listpack_put(struct buf *out, struct bytes text);
void listpack_put_int(struct buf *out, int64_t value);
void listpack_end(struct buf *out, size_t begin, uint32_t count);

/* Starts to read a listpack. Sets *rest to its entries, without head and end marker. Returns false
 * if the head is invalid. */
MUST_USE bool listpack_open(struct bytes listpack, struct bytes *rest);

/* An entry of a listpack, or of an older packed form (packed.h). */
struct packed_entry {
    bool is_integer;
    int64_t integer;
    struct bytes text; /* if it is not an integer; borrows from the serialized bytes */
};

/* Reads the next entry. Returns false at the end and if the bytes are damaged; at the end *rest is
 * empty. */
MUST_USE bool listpack_next(struct bytes *rest, struct packed_entry *entry);

/* Serializes values of any type in the formats of Redis. Values are written in the oldest formats,
 * which every version of Redis can read; only a hash with expiring fields needs Redis 7.4 or
 * Valkey 9. All formats of Redis up to 8.8 and of Valkey 9 are read, and those of later versions if
 * they have not changed. All functions may run on any thread.
 *
 *   payload := format:u8 value version:le16 crc64:le64      (DUMP, RESTORE and MIGRATE) */
#pragma once

#include "data/value/value.h"

/* A value to be written, which is completely loaded. */
struct rdb_source {
    const struct value *value;      /* NULL for a string */
    struct bytes text;              /* the value of a string */
    bool is_lossless, is_transient; /* see struct rdb_style */
    bool is_for_valkey; /* The TTLs of hash fields get the format of Valkey, not of Redis. */
};

/* A value that was read. The caller owns both fields; rdb_result_free frees them. */
struct rdb_result {
    struct value *value; /* NULL for a string */
    struct buf text;     /* the value of a string */
};

void rdb_result_free(struct rdb_result *result);

/* Returns the value of the result, which the caller then owns. */
struct value *rdb_result_take_value(struct rdb_result *result);

/* Writes a payload to the empty buffer `out`. */
void rdb_write_payload(const struct rdb_source *source, struct buf *out);

enum rdb_err {
    RDB_OK = 0,
    RDB_BAD_FOOTER, /* the checksum is wrong, or the version is unknown */
    RDB_BAD_VALUE,
    RDB_TOO_LARGE, /* only from rdb_read_limited_payload */
};

/* Reads a payload. After an error, *result is empty. */
MUST_USE enum rdb_err rdb_read_payload(struct bytes payload, const struct type_env *env,
                                       struct rdb_result *result);

/* The same for a value that may need about size_max bytes of memory; 0: no limit. A short payload
 * can contain a very large value. */
MUST_USE enum rdb_err rdb_read_limited_payload(struct bytes payload, const struct type_env *env,
                                               uint64_t size_max, struct rdb_result *result);

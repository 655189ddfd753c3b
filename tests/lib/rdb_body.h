/* Reads a serialized value that a test has written without its format byte and footer. */
#pragma once

#include "data/rdb/rdb.h"
#include "data/rdb/value.h"

/* Reads the body as part of a payload, like RESTORE. Returns NULL if the body is invalid or a
 * string. */
static inline struct value *restore_value(uint8_t format, struct bytes body,
                                          const struct type_env *env)
{
    struct buf payload = {0};
    struct rdb_result result;
    buf_append_u8(&payload, format);
    buf_append(&payload, body);
    rdb_put_footer(&payload, format == RDB_HASH_VALKEY ? RDB_VERSION_VALKEY : RDB_VERSION_MAX);
    enum rdb_err err = rdb_read_payload(buf_bytes(&payload), env, &result);
    ASSERT(err != RDB_BAD_FOOTER);
    struct value *value = rdb_result_take_value(&result);
    rdb_result_free(&result);
    buf_free(&payload);
    return value;
}

#include "data/rdb/value.h"

#include "data/rdb/codec.h"
#include "data/registry/types.h"

void rdb_result_free(struct rdb_result *result)
{
    value_free(rdb_result_take_value(result));
    buf_free(&result->text);
}

struct value *rdb_result_take_value(struct rdb_result *result)
{
    struct value *value = result->value;
    result->value = NULL;
    return value;
}

/* Reads a value that is not a string. *value is also set if the input is damaged. */
static bool read_with_codec(struct bytes *rest, uint8_t format, uint16_t version,
                            const struct type_env *env, struct value **value)
{
    struct rdb_reader reader = {.reserve_max = rest->size};
    enum object_type type = rdb_reader_begin(&reader, format, version, *rest);
    if (type == TYPE_NONE)
        return false;
    struct edit edit = edit_begin_detached(type, env);
    enum rdb_step step = RDB_STEP_MORE;
    while (step != RDB_STEP_DONE && step != RDB_STEP_FAILED)
        step = rdb_reader_step(&reader, rest, &edit);
    *value = edit.value;
    rdb_reader_free(&reader);
    return step == RDB_STEP_DONE && !value_must_be_deleted(edit.value);
}

static bool read_value(struct bytes *rest, uint8_t format, uint16_t version,
                       const struct type_env *env, struct rdb_result *result)
{
    return format == RDB_STRING ? rdb_read_string(rest, &result->text)
                                : read_with_codec(rest, format, version, env, &result->value);
}

enum rdb_err rdb_read_payload(struct bytes payload, const struct type_env *env,
                              struct rdb_result *result)
{
    uint16_t version;
    uint8_t format;
    *result = (struct rdb_result){0};
    if (!rdb_read_footer(&payload, &version))
        return RDB_BAD_FOOTER;
    if (rdb_read_u8(&payload, &format) && read_value(&payload, format, version, env, result) &&
        payload.size == 0)
        return RDB_OK;
    rdb_result_free(result);
    return RDB_BAD_VALUE;
}

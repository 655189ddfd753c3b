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
static bool read_with_codec(struct rdb_reader *reader, struct bytes *rest, uint8_t format,
                            uint16_t version, const struct type_env *env, struct value **value)
{
    enum object_type type = rdb_reader_begin(reader, format, version, *rest);
    if (type == TYPE_NONE)
        return false;
    struct edit edit = edit_begin_detached(type, env);
    enum rdb_step step = RDB_STEP_MORE;
    while (step != RDB_STEP_DONE && step != RDB_STEP_FAILED)
        step = rdb_reader_step(reader, rest, &edit);
    *value = edit.value;
    return step == RDB_STEP_DONE && !value_must_be_deleted(edit.value);
}

static bool read_text(struct rdb_reader *reader, struct bytes *rest, struct buf *text)
{
    reader->rest = *rest;
    bool is_valid = rdb_reader_read_string(reader, text);
    *rest = reader->rest;
    return is_valid;
}

enum rdb_err rdb_read_limited_payload(struct bytes payload, const struct type_env *env,
                                      uint64_t size_max, struct rdb_result *result)
{
    uint16_t version;
    uint8_t format;
    *result = (struct rdb_result){0};
    if (!rdb_read_footer(&payload, &version))
        return RDB_BAD_FOOTER;
    struct rdb_reader reader = {.reserve_max = payload.size, .text_max = size_max};
    if (size_max != 0 && size_max / RDB_PART_SIZE < reader.reserve_max)
        reader.reserve_max = size_max / RDB_PART_SIZE;
    bool is_valid = rdb_read_u8(&payload, &format) &&
                    (format == RDB_STRING ? read_text(&reader, &payload, &result->text)
                                          : read_with_codec(&reader, &payload, format, version, env,
                                                            &result->value));
    bool is_too_large = reader.is_too_large;
    rdb_reader_free(&reader);
    if (is_valid && payload.size == 0)
        return RDB_OK;
    rdb_result_free(result);
    return is_too_large ? RDB_TOO_LARGE : RDB_BAD_VALUE;
}

enum rdb_err rdb_read_payload(struct bytes payload, const struct type_env *env,
                              struct rdb_result *result)
{
    return rdb_read_limited_payload(payload, env, 0, result);
}

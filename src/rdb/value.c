#include "rdb/value.h"

#include "rdb/codec.h"
#include "types/all/types.h"

#define CODEC_ENTRY(constant, number, type, codec) [constant] = &(codec),

static const struct rdb_codec *const CODECS[TYPE_COUNT] = {
    DATA_TYPES(CODEC_ENTRY, DATA_SKIP, DATA_SKIP)};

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

static enum object_type find_type(uint8_t format, uint16_t version, struct bytes input)
{
    /* Preview versions of Redis 7.4 used this byte for another format. */
    if (format == RDB_HASH_VALKEY && version != RDB_VERSION_VALKEY)
        return TYPE_NONE;
    for (int type = TYPE_STRING + 1; type < TYPE_COUNT; type++) {
        if (CODECS[type]->accepts(format, input))
            return (enum object_type)type;
    }
    return TYPE_NONE;
}

/* Reads a value that is not a string. *value is also set if the input is damaged. */
static bool read_with_codec(struct bytes *rest, uint8_t format, uint16_t version,
                            const struct type_env *env, struct value **value)
{
    enum object_type type = find_type(format, version, *rest);
    if (type == TYPE_NONE)
        return false;
    struct rdb_reader reader = {.rest = *rest};
    struct edit edit = edit_begin_detached(type, env);
    bool is_valid = CODECS[type]->read(&reader, format, &edit);
    *rest = reader.rest;
    *value = edit.value;
    rdb_reader_free(&reader);
    return is_valid && !value_must_be_deleted(edit.value);
}

bool rdb_read_value(struct bytes *rest, uint8_t format, uint16_t version,
                    const struct type_env *env, struct rdb_result *result)
{
    *result = (struct rdb_result){0};
    bool is_valid = format == RDB_STRING
                        ? rdb_read_string(rest, &result->text)
                        : read_with_codec(rest, format, version, env, &result->value);
    if (!is_valid)
        rdb_result_free(result);
    return is_valid;
}

enum rdb_err rdb_read_payload(struct bytes payload, const struct type_env *env,
                              struct rdb_result *result)
{
    uint16_t version;
    uint8_t format;
    *result = (struct rdb_result){0};
    if (!rdb_read_footer(&payload, &version))
        return RDB_BAD_FOOTER;
    if (rdb_read_u8(&payload, &format) && rdb_read_value(&payload, format, version, env, result) &&
        payload.size == 0)
        return RDB_OK;
    rdb_result_free(result);
    return RDB_BAD_VALUE;
}

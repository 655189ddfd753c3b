/* Passes any bytes to RESTORE as a serialized value. No assertion may fail. A value that is
 * accepted must be valid, and DUMP and RESTORE must give an equal value.
 *
 *   input := 0 type:u8 body                     any bytes
 *          | sample:u8 (at:u8 how:u8 byte:u8)*  a sample with replaced, added or removed bytes */
#include "data/rdb/rdb.h"
#include "rdb_body.h"
#include "rdb_samples.h"
#include "data/registry/types.h"
#include "data/value/value.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct value *read(struct bytes payload, const struct type_env *env)
{
    uint16_t version;
    uint8_t type;
    bool is_payload = rdb_read_footer(&payload, &version) && rdb_read_u8(&payload, &type);
    ASSERT(is_payload);
    return restore_value(type, payload, env);
}

/* Returns whether both values are equal. DUMP does not write the last active time of stream
 * consumers, as in Redis 7.0, so streams are compared by their serialized forms. */
static bool is_same(const struct value *value, const struct value *again, struct bytes payload)
{
    const struct type *type = type_of(value->type);
    if (value->type != TYPE_STREAM)
        return type->digest(again, DIGEST_EVERYTHING) == type->digest(value, DIGEST_EVERYTHING);
    struct rdb_source source = {.value = again};
    struct buf out = {0};
    rdb_write_payload(&source, &out);
    bool is_equal = bytes_equal(buf_bytes(&out), payload);
    buf_free(&out);
    return is_equal;
}

static void try_body(uint8_t type, struct bytes body)
{
    struct type_env env = type_env_default(1);
    struct value *value = restore_value(type, body, &env);
    struct buf out = {0};
    if (value == NULL)
        return;
    type_of(value->type)->check(value);
    struct rdb_source source = {.value = value};
    rdb_write_payload(&source, &out);
    env.hash_max_listpack_entries = env.zset_max_listpack_entries = 1;
    struct value *again = read(buf_bytes(&out), &env);
    ASSERT(again != NULL);
    ASSERT(is_same(value, again, buf_bytes(&out)));
    value_free(again);
    value_free(value);
    buf_free(&out);
}

static void change(struct buf *body, const uint8_t change[3])
{
    if (body->size == 0)
        return;
    size_t at = change[0] % body->size;
    if (change[1] % 4 < 2) {
        body->data[at] = change[2];
    } else if (change[1] % 4 == 2) {
        buf_append_u8(body, 0);
        memmove(body->data + at + 1, body->data + at, body->size - at - 1);
        body->data[at] = change[2];
    } else {
        memmove(body->data + at, body->data + at + 1, body->size - at - 1);
        body->size--;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2)
        return 0;
    if (data[0] == 0) {
        try_body(data[1], bytes_of(data + 2, size - 2));
        return 0;
    }
    const struct rdb_sample *sample = &RDB_SAMPLES[data[0] % COUNT_OF(RDB_SAMPLES)];
    struct buf body = {0};
    buf_append(&body, bytes_of(sample->body, sample->size));
    for (size_t i = 1; i + 2 < size; i += 3)
        change(&body, data + i);
    try_body(sample->type, buf_bytes(&body));
    buf_free(&body);
    return 0;
}

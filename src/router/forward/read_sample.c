#include "router/forward/read_sample.h"

#include "base/codec/fields.h"

enum { HEAD_SIZE = 4 + 2 };

static void append_key(struct buf *out, uint32_t database, struct bytes key)
{
    put_u32(out, database);
    put_u16(out, (uint16_t)key.size);
    buf_append(out, key);
}

void read_sample_add(struct buf *sample, uint32_t database, struct bytes key)
{
    if (sample->size + HEAD_SIZE + key.size <= READ_SAMPLE_SIZE_MAX)
        append_key(sample, database, key);
}

bool read_sample_next(struct bytes *rest, uint32_t *database, struct bytes *key)
{
    struct fields fields = fields_of(*rest);
    *database = read_u32(&fields);
    *key = read_bytes(&fields, read_u16(&fields));
    if (!fields.is_short)
        *rest = fields.rest;
    return !fields.is_short;
}

bool read_sample_is_valid(struct bytes sample)
{
    uint32_t database;
    struct bytes key;
    if (sample.size > READ_SAMPLE_SIZE_MAX)
        return false;
    while (read_sample_next(&sample, &database, &key))
        continue;
    return sample.size == 0;
}

void key_use_add(struct buf *uses, const struct key_use *use)
{
    if (use->key.size > KEY_USE_KEY_MAX ||
        uses->size + KEY_USE_HEAD_SIZE + use->key.size > KEY_USES_SIZE_MAX)
        return;
    put_u32(uses, use->idle);
    put_u8(uses, use->counter);
    put_u8(uses, use->has_value);
    append_key(uses, use->database, use->key);
}

bool key_use_next(struct bytes *rest, struct key_use *use)
{
    struct fields fields = fields_of(*rest);
    use->idle = read_u32(&fields);
    use->counter = read_u8(&fields);
    use->has_value = (read_u8(&fields) & 1) != 0;
    if (fields.is_short || !read_sample_next(&fields.rest, &use->database, &use->key) ||
        use->key.size > KEY_USE_KEY_MAX)
        return false;
    *rest = fields.rest;
    return true;
}

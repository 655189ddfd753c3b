#include "forward/read_sample.h"

#include "codec/fields.h"

enum { HEAD_SIZE = 4 + 2 };

void read_sample_add(struct buf *sample, uint32_t database, struct bytes key)
{
    if (sample->size + HEAD_SIZE + key.size > READ_SAMPLE_SIZE_MAX)
        return;
    put_u32(sample, database);
    put_u16(sample, (uint16_t)key.size);
    buf_append(sample, key);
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

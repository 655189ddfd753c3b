#include "forward/effect.h"

#include "codec/fields.h"
#include "codec/rows.h"
#include "codec/row_key.h"

enum { VALUE_HEAD = 5 };

void effect_append_row(struct buf *rows, const struct effect *effect)
{
    ASSERT(effect->home != 0 && effect->run != 0 && effect->number != 0);
    struct buf key = {0};
    row_key_append_request(&key, effect->home, effect->run, effect->number);
    uint8_t *value =
        rows_append_space(rows, ROW_PUT, buf_bytes(&key), VALUE_HEAD + effect->reply.size);
    buf_free(&key);
    value[0] = effect->flags;
    put_le32(value + 1, effect->database);
    if (effect->reply.size > 0)
        memcpy(value + VALUE_HEAD, effect->reply.data, effect->reply.size);
}

bool effect_next_row(struct bytes *rows, struct effect *out)
{
    struct bytes rest = *rows;
    struct row row;
    struct row_key key;
    /* Most entries have no S row, so this check comes first. */
    if (rest.size <= ROWS_HEADER_SIZE || rest.data[ROWS_HEADER_SIZE] != ROW_KIND_REQUEST ||
        rows_next(&rest, &row) != ROWS_OK || !row_key_decode(row.key, &key) ||
        row.value.size < VALUE_HEAD)
        return false;
    ASSERT(key.kind == ROW_KIND_REQUEST);
    struct fields value = fields_of(row.value);
    *out = (struct effect){.home = key.home, .run = key.run, .number = key.number};
    out->flags = read_u8(&value);
    out->database = read_u32(&value);
    out->reply = value.rest;
    *rows = rest;
    return true;
}

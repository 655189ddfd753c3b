#include "data/hash/hash_rows.h"

#include "base/util/endian.h"

enum { HASH_ROW_HAS_EXPIRE = 1 }; /* in the flags of a row */

void hash_encode_row(struct bytes field, struct bytes value, int64_t expire_ms, struct buf *element,
                     struct buf *row_value)
{
    value_encode_name(0, field, element, row_value);
    buf_append_u8(row_value, expire_ms != 0 ? HASH_ROW_HAS_EXPIRE : 0);
    if (expire_ms != 0)
        put_le64(buf_extend(row_value, 8), (uint64_t)expire_ms);
    buf_append(row_value, value);
}

bool hash_decode_rest(struct bytes rest, struct hash_item *item)
{
    if (rest.size < 1 || rest.data[0] > HASH_ROW_HAS_EXPIRE)
        return false;
    bool has_expire = rest.data[0] == HASH_ROW_HAS_EXPIRE;
    rest = bytes_of(rest.data + 1, rest.size - 1);
    item->expire_ms = 0;
    if (has_expire) {
        if (rest.size < 8)
            return false;
        item->expire_ms = (int64_t)get_le64(rest.data);
        rest = bytes_of(rest.data + 8, rest.size - 8);
    }
    item->value = rest;
    return !has_expire || item->expire_ms > 0;
}

bool hash_decode_row(struct bytes element, struct bytes row_value, struct hash_item *item)
{
    uint8_t prefix;
    struct bytes rest;
    return value_decode_name(element, row_value, &prefix, &item->field, &rest) && prefix == 0 &&
           hash_decode_rest(rest, item);
}

void hash_put_row(struct edit *edit, struct bytes field, struct bytes value, int64_t expire_ms)
{
    if (edit->rows == NULL)
        return;
    struct buf element = {0}, row_value = {0};
    hash_encode_row(field, value, expire_ms, &element, &row_value);
    edit_put_row(edit, buf_bytes(&element), buf_bytes(&row_value));
    buf_free(&element);
    buf_free(&row_value);
}

void hash_delete_row(struct edit *edit, struct bytes field)
{
    if (edit->rows == NULL)
        return;
    struct buf element = {0}, ignored = {0};
    value_encode_name(0, field, &element, &ignored);
    edit_delete_row(edit, buf_bytes(&element));
    buf_free(&element);
    buf_free(&ignored);
}

void hash_append_rows(const struct value *value, struct buf *rows)
{
    struct hash_item item;
    struct buf element = {0}, row_value = {0};
    for (struct hash_walk walk = hash_walk_begin(value); hash_next(&walk, &item);) {
        buf_clear(&element);
        buf_clear(&row_value);
        hash_encode_row(item.field, item.value, item.expire_ms, &element, &row_value);
        value_put_row(rows, value->object_id, buf_bytes(&element), buf_bytes(&row_value));
    }
    buf_free(&element);
    buf_free(&row_value);
}

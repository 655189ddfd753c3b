#include "types/hash/hash_rows.h"

#include "base/endian.h"

static void encode_row(struct bytes field, struct bytes value, int64_t expire_ms,
                       struct buf *element, struct buf *row_value)
{
    value_encode_name(0, field, element, row_value);
    buf_append_u8(row_value, expire_ms != 0 ? HASH_ROW_HAS_EXPIRE : 0);
    if (expire_ms != 0)
        put_le64(buf_extend(row_value, 8), (uint64_t)expire_ms);
    buf_append(row_value, value);
}

void hash_put_row(struct edit *edit, struct bytes field, struct bytes value, int64_t expire_ms)
{
    if (edit->rows == NULL)
        return;
    struct buf element = {0}, row_value = {0};
    encode_row(field, value, expire_ms, &element, &row_value);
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
    for (uint64_t cursor = 0; hash_next(value, &cursor, &item);) {
        buf_clear(&element);
        buf_clear(&row_value);
        encode_row(item.field, item.value, item.expire_ms, &element, &row_value);
        value_put_row(rows, value->object_id, buf_bytes(&element), buf_bytes(&row_value));
    }
    buf_free(&element);
    buf_free(&row_value);
}

/* The element rows and the settings that all types share. See value.h. */
#include "data/value/value.h"

#include "base/codec/change_writer.h"
#include "base/codec/rows.h"
#include "base/util/endian.h"
#include "base/util/hash.h"

enum {
    ELEMENT_PREFIX_SIZE = 9, /* 'E' object:be64, fsm/store/FORMAT.md */
    NAME_SHORT = 0,
    NAME_LONG = 1,
    DIGEST_SIZE = 16,
};

/* The seeds of name digests. They must never change, because the keys of rows contain such
 * digests. */
#define DIGEST_SEED_LOW  UINT64_C(0x71756f696e6c6f77)
#define DIGEST_SEED_HIGH UINT64_C(0x71756f696e686967)

struct type_env type_env_default(uint64_t hash_seed)
{
    return (struct type_env){
        .hash_seed = hash_seed,
        .hash_max_listpack_entries = 512,
        .hash_max_listpack_value = 64,
        .list_max_listpack_size = -2,
        .set_max_intset_entries = 512,
        .set_max_listpack_entries = 128,
        .set_max_listpack_value = 64,
        .zset_max_listpack_entries = 128,
        .zset_max_listpack_value = 64,
        .stream_node_max_bytes = 4096,
        .stream_node_max_entries = 100,
    };
}

/* ---- element rows ---- */

static void append_row(struct buf *rows, enum row_op op, uint64_t object_id, struct bytes element,
                       struct bytes value)
{
    ASSERT(object_id != 0 && ELEMENT_PREFIX_SIZE + element.size <= ROWS_KEY_MAX);
    size_t key_size = ELEMENT_PREFIX_SIZE + element.size;
    uint8_t *at = buf_extend(rows, ROWS_HEADER_SIZE + key_size + value.size);
    at[0] = (uint8_t)op;
    put_le32(at + 1, (uint32_t)key_size);
    put_le32(at + 5, (uint32_t)value.size);
    at += ROWS_HEADER_SIZE;
    at[0] = 'E';
    put_be64(at + 1, object_id);
    if (element.size > 0)
        memcpy(at + ELEMENT_PREFIX_SIZE, element.data, element.size);
    if (value.size > 0)
        memcpy(at + key_size, value.data, value.size);
}

void value_put_row(struct buf *rows, uint64_t object_id, struct bytes element, struct bytes value)
{
    append_row(rows, ROW_PUT, object_id, element, value);
}

void edit_put_row(struct edit *edit, struct bytes element, struct bytes value)
{
    if (edit->rows == NULL)
        return;
    append_row(edit->rows, ROW_PUT, edit->value->object_id, element, value);
    edit->row_count++;
}

void edit_delete_row(struct edit *edit, struct bytes element)
{
    if (edit->rows == NULL)
        return;
    append_row(edit->rows, ROW_DELETE, edit->value->object_id, element, bytes_of(NULL, 0));
    edit->row_count++;
}

void edit_describe_element(struct edit *edit, const char *name, struct bytes argument)
{
    edit->was_empty |= edit->value->count == 0;
    change_extend(edit->changes, name);
    change_add(edit->changes, argument);
}

/* ---- names in element rows ---- */

static void append_digest(struct buf *out, struct bytes name)
{
    uint8_t *at = buf_extend(out, DIGEST_SIZE);
    put_le64(at, hash_bytes(name, DIGEST_SEED_LOW));
    put_le64(at + 8, hash_bytes(name, DIGEST_SEED_HIGH));
}

void value_encode_name(uint8_t prefix, struct bytes name, struct buf *element, struct buf *value)
{
    ASSERT(name.size <= UINT32_MAX);
    buf_append_u8(element, prefix);
    if (name.size <= VALUE_NAME_SHORT_MAX) {
        buf_append_u8(element, NAME_SHORT);
        buf_append(element, name);
        return;
    }
    buf_append_u8(element, NAME_LONG);
    append_digest(element, name);
    put_le32(buf_extend(value, sizeof(uint32_t)), (uint32_t)name.size);
    buf_append(value, name);
}

static bool decode_long_name(struct bytes digest, struct bytes row_value, struct bytes *name,
                             struct bytes *rest)
{
    if (digest.size != DIGEST_SIZE || row_value.size < sizeof(uint32_t))
        return false;
    uint32_t size = get_le32(row_value.data);
    struct bytes after =
        bytes_of(row_value.data + sizeof(uint32_t), row_value.size - sizeof(uint32_t));
    if (size <= VALUE_NAME_SHORT_MAX || size > after.size)
        return false;
    *name = bytes_of(after.data, size);
    *rest = bytes_of(after.data + size, after.size - size);
    struct buf expected = {0};
    append_digest(&expected, *name);
    bool is_same = bytes_equal(buf_bytes(&expected), digest);
    buf_free(&expected);
    return is_same;
}

bool value_decode_name(struct bytes element, struct bytes row_value, uint8_t *prefix,
                       struct bytes *name, struct bytes *rest)
{
    if (element.size < 2)
        return false;
    *prefix = element.data[0];
    struct bytes tail = bytes_of(element.data + 2, element.size - 2);
    if (element.data[1] == NAME_LONG)
        return decode_long_name(tail, row_value, name, rest);
    *name = tail;
    *rest = row_value;
    return element.data[1] == NAME_SHORT && tail.size <= VALUE_NAME_SHORT_MAX;
}

/* Turns the pieces of a value into its rows (fsm/store/FORMAT.md). The E rows of each piece are
 * added at once, and the K row after the last piece. */
#include "base/codec/row_key.h"
#include "base/util/endian.h"
#include "data/keyspace/head_row.h"
#include "data/keyspace/object.h"
#include "data/list/list.h"
#include "data/registry/types.h"
#include "ops/bulkload/state.h"

/* Begins the value of the K row in loader->head. */
static struct buf *begin_head(struct bulk_loader *loader, const struct bulk_loader_piece *piece)
{
    struct buf *head = &loader->head;
    buf_clear(head);
    buf_append_u8(head, piece->value == NULL ? TYPE_STRING : piece->value->type);
    buf_append_u8(head, (uint8_t)((piece->expire_ms != 0 ? ROW_VALUE_HAS_EXPIRE : 0) |
                                  (loader->current.object_id != 0 ? ROW_VALUE_HAS_OBJECT : 0) |
                                  (piece->value != NULL ? ROW_VALUE_HAS_SIZE : 0)));
    if (piece->expire_ms != 0)
        put_le64(buf_extend(head, 8), (uint64_t)piece->expire_ms);
    return head;
}

static int64_t earlier_expiry_ms(int64_t a, int64_t b)
{
    return a == 0 || (b != 0 && b < a) ? b : a;
}

static bool end_head(struct bulk_loader *loader, const struct bulk_loader_piece *piece)
{
    return bulk_loader_put_head(loader, piece->database, piece->key, buf_bytes(&loader->head),
                                earlier_expiry_ms(piece->expire_ms, loader->current.due_ms));
}

/* ---- strings ---- */

/* A chunk of zeros has no row. */
static bool add_chunks(struct bulk_loader *loader, struct bytes text)
{
    ASSERT(loader->current.count % STRING_CHUNK_SIZE == 0);
    bool is_ok = true;
    for (size_t at = 0; is_ok && at < text.size; at += STRING_CHUNK_SIZE) {
        const uint8_t *chunk = text.data + at;
        size_t size = text.size - at < STRING_CHUNK_SIZE ? text.size - at : STRING_CHUNK_SIZE;
        uint8_t element[4];
        put_be32(element, (uint32_t)((loader->current.count + at) / STRING_CHUNK_SIZE));
        if (chunk[0] != 0 || memcmp(chunk, chunk + 1, size - 1) != 0)
            is_ok = bulk_loader_add_element(loader, bytes_of(element, sizeof(element)),
                                            bytes_of(chunk, size));
    }
    loader->current.count += text.size;
    return is_ok;
}

static bool add_text(struct bulk_loader *loader, const struct bulk_loader_piece *piece)
{
    const struct bulk_loader_key *current = &loader->current;
    if (current->object_id == 0) {
        buf_append(begin_head(loader, piece), piece->text);
        return end_head(loader, piece);
    }
    bool is_ok = add_chunks(loader, piece->text);
    if (!is_ok || !piece->is_last)
        return is_ok;
    ASSERT(current->count > STRING_INLINE_MAX && current->count <= STRING_SIZE_MAX);
    uint8_t *rest = buf_extend(begin_head(loader, piece), 16);
    put_le64(rest, current->object_id);
    put_le64(rest + 8, current->count);
    return end_head(loader, piece);
}

/* ---- other types ---- */

/* Each piece of a list numbers its elements from 0, and a short one has no numbers at all. */
static bool add_list_elements(struct bulk_loader *loader, const struct value *list)
{
    struct list_walk walk = list_walk_begin(list, 0, false);
    struct list_item item;
    bool is_ok = true;
    for (uint64_t at = loader->current.count; is_ok && list_next(&walk, &item); at++) {
        uint8_t element[8];
        put_be64(element, at * LIST_STRIDE ^ UINT64_C(1) << 63);
        is_ok = bulk_loader_add_element(loader, bytes_of(element, sizeof(element)), item.element);
    }
    return is_ok;
}

static bool add_elements(struct bulk_loader *loader, const struct value *value)
{
    if (value->type == TYPE_LIST)
        return value->count == 0 || add_list_elements(loader, value);
    buf_clear(&loader->rows);
    type_of(value->type)->emit(value, &loader->rows);
    struct bytes rows = buf_bytes(&loader->rows);
    bool is_ok = true;
    for (struct row row; is_ok && rows_next(&rows, &row) == ROWS_OK;) {
        buf_append(bulk_loader_begin_row(loader, loader->current.shard), row.key);
        is_ok = bulk_loader_put_row(loader, ROW_PUT_NEW, row.value);
    }
    return is_ok;
}

/* Appends the head of a value with several pieces. It has no order of insertion, which only small
 * values keep. */
static void encode_joined_head(const struct bulk_loader_key *current, const struct value *last,
                               struct buf *head)
{
    put_le64(buf_extend(head, 8), current->object_id);
    put_le32(buf_extend(head, 4), (uint32_t)current->count);
    if (last->type == TYPE_STREAM)
        stream_type.encode_head(last, head);
    else if (current->due_ms != 0)
        put_le64(buf_extend(head, 8), (uint64_t)current->due_ms);
}

static bool add_value(struct bulk_loader *loader, const struct bulk_loader_piece *piece)
{
    struct bulk_loader_key *current = &loader->current;
    struct value *value = piece->value;
    if (current->object_id != 0) {
        value_set_object_id(value, current->object_id);
        if (!add_elements(loader, value))
            return false;
    }
    current->count += value->count;
    current->memory += value_memory(value);
    current->due_ms = earlier_expiry_ms(current->due_ms, value_earliest_expiry_ms(value));
    if (current->count > UINT32_MAX)
        return bulk_loader_fail(loader, "a value has too many elements");
    if (!piece->is_last)
        return true;
    uint64_t units = current->memory / OBJECT_SIZE_UNIT;
    units = units < UINT32_MAX ? units : UINT32_MAX;
    if (piece->is_first) {
        buf_clear(&loader->head);
        head_row_append_value(&loader->head, value, piece->expire_ms, (uint32_t)units);
    } else {
        encode_joined_head(current, value, begin_head(loader, piece));
        put_le32(buf_extend(&loader->head, 4), (uint32_t)units);
    }
    return end_head(loader, piece);
}

static bool fits_into_key_row(const struct bulk_loader_piece *piece)
{
    if (!piece->is_last)
        return false;
    if (piece->value == NULL)
        return piece->text.size <= STRING_INLINE_MAX;
    return type_fits_key_row(piece->value);
}

bool bulk_loader_add_piece(struct bulk_loader *loader, const struct bulk_loader_piece *piece)
{
    ASSERT(piece->expire_ms >= 0);
    if (bulk_loader_error(loader) != NULL ||
        (piece->is_first && !bulk_loader_begin_key(loader, piece->key, !fits_into_key_row(piece))))
        return false;
    return piece->value == NULL ? add_text(loader, piece) : add_value(loader, piece);
}

#include "data/rdb/reader.h"

#include "base/util/hash.h"
#include "data/rdb/codec.h"

void rdb_reader_end_value(struct rdb_reader *reader)
{
    if (reader->state != NULL)
        reader->codec->free_state(reader->state);
    reader->state = NULL;
    reader->has_begun = false;
    reader->text_size = 0;
}

enum rdb_step rdb_reader_step(struct rdb_reader *reader, struct bytes *rest, struct edit *edit)
{
    uint64_t text_size = reader->text_size;
    reader->rest = *rest;
    reader->is_packed = false;
    const struct rdb_codec *codec = reader->codec;
    enum rdb_step step = codec->read_step(reader, edit);
    *rest = reader->rest;
    if (step == RDB_STEP_FAILED)
        reader->text_size = text_size;
    return step;
}

void rdb_reader_free(struct rdb_reader *reader)
{
    rdb_reader_end_value(reader);
    buf_free(&reader->part);
    buf_free(&reader->name);
    buf_free(&reader->value);
    buf_free(&reader->packed_text);
}

bool rdb_reader_has_room(struct rdb_reader *reader, uint64_t more)
{
    reader->is_too_large = reader->text_max != 0 && reader->text_size + more > reader->text_max;
    return !reader->is_too_large && reader->text_size <= RDB_TEXT_MAX;
}

bool rdb_reader_read_string(struct rdb_reader *reader, struct buf *text)
{
    struct bytes rest = reader->rest;
    struct rdb_string_head head;
    if (reader->text_max != 0 && rdb_read_string_head(&rest, &head) && head.is_compressed &&
        !rdb_reader_has_room(reader, head.size))
        return false;
    return rdb_read_string(&reader->rest, text);
}

bool rdb_read_part_into(struct rdb_reader *reader, struct buf *part)
{
    if (!rdb_reader_has_room(reader, 0))
        return false;
    if (reader->is_packed ? !packed_next(&reader->packed, part)
                          : !rdb_reader_read_string(reader, part))
        return false;
    reader->text_size += part->size + RDB_PART_SIZE;
    return true;
}

bool rdb_read_part(struct rdb_reader *reader)
{
    return rdb_read_part_into(reader, &reader->part);
}

bool rdb_may_repeat_name(struct rdb_reader *reader, const struct edit *edit, struct bytes name)
{
    if (edit->value->count == 0)
        memset(reader->name_filter, 0, sizeof(reader->name_filter));
    uint64_t bit = hash_bytes(name, 0) % (8 * sizeof(reader->name_filter));
    uint8_t *byte = &reader->name_filter[bit / 8], mask = (uint8_t)(1U << bit % 8);
    bool was_set = (*byte & mask) != 0;
    *byte |= mask;
    return was_set;
}

enum rdb_step rdb_step_items(struct rdb_reader *reader, struct edit *edit, rdb_item_fn *read_item,
                             rdb_reserve_fn *reserve)
{
    if (!reader->has_begun) {
        reader->has_begun = rdb_read_size(&reader->rest, &reader->left);
        return reader->has_begun && reader->left > 0 ? RDB_STEP_MORE
                                                     : rdb_done_if(reader->has_begun);
    }
    if (reserve != NULL && edit->value->count == 0)
        reserve(edit, reader->left < reader->reserve_max ? reader->left : reader->reserve_max);
    if (!read_item(reader, edit))
        return RDB_STEP_FAILED;
    return --reader->left > 0 ? RDB_STEP_DIVISIBLE : RDB_STEP_DONE;
}

bool rdb_read_packed(struct rdb_reader *reader, struct edit *edit, enum packed_form form,
                     rdb_item_fn *read_item)
{
    bool is_valid = rdb_reader_read_string(reader, &reader->packed_text) &&
                    packed_open(&reader->packed, form, buf_bytes(&reader->packed_text));
    reader->is_packed = true;
    while (is_valid && reader->packed.rest.size > 0)
        is_valid = read_item(reader, edit);
    return is_valid && packed_is_at_end(&reader->packed);
}

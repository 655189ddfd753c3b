#include "data/rdb/reader.h"

#include "base/util/hash.h"
#include "data/containers/pack.h"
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

static bool open_packed(struct rdb_reader *reader, enum packed_form form)
{
    reader->is_packed = true;
    return rdb_reader_read_string(reader, &reader->packed_text) &&
           packed_open(&reader->packed, form, buf_bytes(&reader->packed_text));
}

bool rdb_read_packed(struct rdb_reader *reader, struct edit *edit, enum packed_form form,
                     rdb_item_fn *read_item)
{
    bool is_valid = open_packed(reader, form);
    while (is_valid && reader->packed.rest.size > 0)
        is_valid = read_item(reader, edit);
    return is_valid && packed_is_at_end(&reader->packed);
}

static size_t text_size_of(const struct packed_entry *entry)
{
    if (!entry->is_integer)
        return entry->text.size;
    size_t size = entry->integer < 0 ? 2 : 1;
    for (int64_t rest = entry->integer / 10; rest != 0; rest /= 10)
        size++;
    return size;
}

struct pack *rdb_read_pack(struct rdb_reader *reader, enum packed_form form, size_t *longest_size)
{
    struct buf *encoded = &reader->part;
    buf_clear(encoded);
    *longest_size = 0;
    if (!open_packed(reader, form))
        return NULL;
    while (reader->packed.rest.size > 0) {
        struct packed_entry entry;
        if (!rdb_reader_has_room(reader, 0) || !packed_next_entry(&reader->packed, &entry))
            return NULL;
        if (entry.is_integer)
            pack_bytes_append_integer(encoded, entry.integer);
        else
            pack_bytes_append(encoded, entry.text);
        size_t size = text_size_of(&entry);
        reader->text_size += size + RDB_PART_SIZE;
        *longest_size = size > *longest_size ? size : *longest_size;
    }
    if (!packed_is_at_end(&reader->packed))
        return NULL;
    return pack_from_valid_bytes(buf_bytes(encoded), reader->packed.count);
}

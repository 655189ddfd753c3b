/* Ids, and the single rows of a stream: putting, deleting and decoding them. */
#include "data/stream/stream_keys.h"

#include "data/stream/stream_paged.h"

bool stream_id_increment(struct stream_id *id)
{
    if (id->seq < UINT64_MAX) {
        id->seq++;
        return true;
    }
    if (id->ms == UINT64_MAX)
        return false;
    *id = (struct stream_id){id->ms + 1, 0};
    return true;
}

bool stream_id_decrement(struct stream_id *id)
{
    if (id->seq > 0) {
        id->seq--;
        return true;
    }
    if (id->ms == 0)
        return false;
    *id = (struct stream_id){id->ms - 1, UINT64_MAX};
    return true;
}

/* ---- putting and deleting single rows ---- */

void stream_put_row(struct edit *edit, struct bytes element, struct bytes value)
{
    if (value_is_paged(edit->value))
        (void)paged_put(stream_paged_of(edit->value), edit, (struct paged_row){element, value});
    else
        edit_put_row(edit, element, value);
}

void stream_delete_row(struct edit *edit, struct bytes element)
{
    if (value_is_paged(edit->value))
        (void)paged_delete(stream_paged_of(edit->value), edit, element);
    else
        edit_delete_row(edit, element);
}

static void encode_pairs(const struct bytes *pairs, uint32_t pair_count, struct buf *out)
{
    put_le32(buf_extend(out, 4), pair_count);
    for (uint32_t i = 0; i < 2 * pair_count; i++)
        pack_bytes_append(out, pairs[i]);
}

void stream_put_entry(struct edit *edit, struct stream_id id, const struct bytes *pairs,
                      uint32_t pair_count)
{
    if (edit->rows == NULL)
        return;
    uint8_t key[STREAM_ENTRY_KEY];
    struct buf value = {0};
    encode_pairs(pairs, pair_count, &value);
    stream_put_row(edit, stream_entry_key(key, id), buf_bytes(&value));
    buf_free(&value);
}

void stream_delete_entry(struct edit *edit, struct stream_id id)
{
    uint8_t key[STREAM_ENTRY_KEY];
    stream_delete_row(edit, stream_entry_key(key, id));
}

static void encode_group(const struct stream_group *group, struct buf *out)
{
    uint8_t *at = buf_extend(out, STREAM_GROUP_HEAD);
    stream_put_value_id(at, group->last_id);
    put_le64(at + 16, (uint64_t)group->entries_read);
    buf_append(out, buf_bytes(&group->name));
}

void stream_put_group(struct edit *edit, const struct stream_group *group)
{
    uint8_t key[STREAM_GROUP_KEY];
    struct buf value = {0};
    encode_group(group, &value);
    stream_put_row(edit, stream_group_key(key, group->number), buf_bytes(&value));
    buf_free(&value);
}

void stream_delete_group(struct edit *edit, const struct stream_group *group)
{
    uint8_t key[STREAM_GROUP_KEY];
    stream_delete_row(edit, stream_group_key(key, group->number));
}

static void encode_consumer(const struct stream_consumer *consumer, struct buf *out)
{
    uint8_t *at = buf_extend(out, STREAM_CONSUMER_HEAD);
    put_le64(at, (uint64_t)consumer->seen_ms);
    put_le64(at + 8, (uint64_t)consumer->active_ms);
    buf_append(out, buf_bytes(&consumer->name));
}

void stream_put_consumer(struct edit *edit, const struct stream_group *group,
                         const struct stream_consumer *consumer)
{
    uint8_t key[STREAM_CONSUMER_KEY];
    struct buf value = {0};
    encode_consumer(consumer, &value);
    stream_put_row(edit, stream_consumer_key(key, group->number, consumer->number),
                   buf_bytes(&value));
    buf_free(&value);
}

void stream_delete_consumer(struct edit *edit, const struct stream_group *group,
                            const struct stream_consumer *consumer)
{
    uint8_t key[STREAM_CONSUMER_KEY];
    stream_delete_row(edit, stream_consumer_key(key, group->number, consumer->number));
}

void stream_put_pending(struct edit *edit, const struct stream_group *group,
                        const struct stream_pending *pending)
{
    uint8_t key[STREAM_PENDING_KEY], value[STREAM_PENDING_SIZE];
    stream_put_row(edit, stream_pending_key(key, group->number, pending->id),
                   stream_encode_pending(value, pending));
}

void stream_delete_pending(struct edit *edit, const struct stream_group *group, struct stream_id id)
{
    uint8_t key[STREAM_PENDING_KEY];
    stream_delete_row(edit, stream_pending_key(key, group->number, id));
}

/* ---- decoding single rows ---- */

bool stream_is_entry_row(struct bytes element)
{
    return element.size == STREAM_ENTRY_KEY && element.data[0] == STREAM_ROW_ENTRY;
}

bool stream_decode_entry_row(struct bytes element, struct bytes row_value,
                             struct stream_entry *entry)
{
    if (!stream_is_entry_row(element) || row_value.size < 4)
        return false;
    *entry = stream_decode_entry(element, row_value);
    return entry->pair_count > 0 && entry->pair_count <= entry->pairs.size &&
           pack_bytes_are_valid(entry->pairs, 2 * entry->pair_count);
}

void stream_append_pending_prefix(const struct stream_group *group, struct buf *out)
{
    buf_append_u8(out, STREAM_ROW_PENDING);
    if (group != NULL)
        put_be32(buf_extend(out, 4), group->number);
}

bool stream_decode_pending_row(struct bytes element, struct bytes row_value,
                               struct stream_pending *pending)
{
    if (element.size != STREAM_PENDING_KEY || row_value.size != STREAM_PENDING_SIZE)
        return false;
    *pending = stream_decode_pending(element, row_value);
    return true;
}

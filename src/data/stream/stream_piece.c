/* Joins the pieces of a large stream (struct type). */
#include "data/stream/stream_internal.h"

static void add_entry(struct edit *edit, struct stream_entry *entry)
{
    struct buf texts = {0}, pairs = {0};
    size_t count = 2 * (size_t)entry->pair_count;
    struct stream_text *text = (void *)buf_extend(&texts, count * sizeof(*text));
    struct bytes *pair = (void *)buf_extend(&pairs, count * sizeof(*pair));
    for (size_t i = 0; i < count; i += 2) {
        stream_entry_next_pair(entry, &text[i], &text[i + 1]);
        pair[i] = text[i].bytes;
        pair[i + 1] = text[i + 1].bytes;
    }
    stream_append(edit, entry->id, pair, entry->pair_count);
    buf_free(&texts);
    buf_free(&pairs);
}

static void add_group(struct edit *edit, const struct stream_group *from)
{
    struct stream_group *group =
        stream_group_add(edit, buf_bytes(&from->name), from->last_id, from->entries_read);
    for (uint32_t i = 0; i < from->consumer_count; i++) {
        const struct stream_consumer *old = from->consumers[i];
        struct stream_consumer *consumer =
            stream_consumer_add(edit, group, buf_bytes(&old->name), old->seen_ms);
        stream_consumer_set_active(consumer, old->active_ms);
        stream_consumer_write_row(edit, group, consumer);
    }
    struct stream_pending_walk walk = stream_pending_walk_begin(from, NULL, (struct stream_id){0});
    for (struct stream_pending pending; stream_pending_next(&walk, &pending);) {
        struct stream_consumer *consumer = NULL;
        if (pending.consumer != 0)
            consumer = stream_consumer_find(
                group, buf_bytes(&stream_consumer_by_number(from, pending.consumer)->name));
        stream_pending_put(edit, group, consumer, pending.id, pending.delivered_ms, pending.times);
    }
}

/* A piece was read from a file, so the id of a message has its time. */
static void add_message(void *context, struct bytes producer, struct bytes name,
                        struct stream_id id)
{
    int64_t time_ms = id.ms < INT64_MAX ? (int64_t)id.ms : INT64_MAX;
    struct stream_id known;
    if (!stream_message_find(context, producer, name, time_ms, &known))
        stream_message_add(context, producer, name, id, time_ms);
}

static void add_history(struct edit *edit, const struct value *piece)
{
    struct stream_message_history_info info = stream_message_history_info(piece, 0);
    (void)stream_configure_message_history(edit, info.duration_s, info.size_max);
    (void)stream_visit_messages(piece, add_message, edit);
    stream_raise_message_totals(edit, info.added, info.duplicates);
}

/* Only the last piece of a stream has groups, and its entries follow the earlier ones. */
static bool continues_stream(const struct value *stream, const struct value *piece)
{
    return stream_info(stream).groups == 0 &&
           (piece->count == 0 ||
            stream_id_compare(stream_info(piece).first_id, stream_last_id(stream)) > 0);
}

bool stream_append_piece(struct edit *edit, const struct value *piece)
{
    if (!continues_stream(edit->value, piece))
        return false;
    struct stream_walk walk = stream_walk_begin(piece, (struct stream_id){0}, STREAM_ID_MAX, false);
    struct stream_info info = stream_info(piece);
    for (struct stream_entry entry; stream_next(&walk, &entry);)
        add_entry(edit, &entry);
    uint64_t count = edit->value->count;
    if (stream_id_compare(info.last_id, stream_last_id(edit->value)) >= 0)
        stream_set_ids(edit, info.last_id, info.entries_added > count ? info.entries_added : count,
                       info.max_deleted_id);
    for (uint32_t i = 0; i < info.groups; i++)
        add_group(edit, stream_group_at(piece, i));
    add_history(edit, piece);
    return true;
}

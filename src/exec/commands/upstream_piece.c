#include "exec/commands/upstream_piece.h"

#include "commands/core/call.h"
#include "data/rdb/value.h"
#include "data/hash/hash.h"
#include "data/list/list.h"
#include "data/set/set.h"
#include "data/stream/stream.h"
#include "data/zset/zset.h"

static void add_list(struct edit *edit, const struct value *piece)
{
    struct list_item item;
    for (struct list_walk walk = list_walk_begin(piece, 0, false); list_next(&walk, &item);)
        list_push(edit, item.element, false);
}

static void add_set(struct edit *edit, const struct value *piece)
{
    struct set_item item;
    for (struct set_walk walk = set_walk_begin(piece); set_next(&walk, &item);)
        (void)set_add(edit, item.member);
}

static void add_zset(struct edit *edit, const struct value *piece)
{
    struct zset_walk walk = zset_walk_begin(piece, 0, piece->count, false);
    for (struct zset_item item; zset_next(&walk, &item);)
        (void)zset_put(edit, item.member, item.score);
}

static void add_hash(struct edit *edit, const struct value *piece)
{
    struct hash_item item;
    for (struct hash_walk walk = hash_walk_begin(piece); hash_next(&walk, &item);)
        (void)hash_put(edit, item.field, item.value, item.expire_ms);
}

/* ---- streams ---- */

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

static void add_stream(struct edit *edit, const struct value *piece)
{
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
}

/* Only the last piece of a stream has groups, and its entries follow the earlier ones. */
static bool continues_stream(const struct value *stream, const struct value *piece)
{
    return stream_info(stream).groups == 0 &&
           (piece->count == 0 ||
            stream_id_compare(stream_info(piece).first_id, stream_last_id(stream)) > 0);
}

/* ---- the command ---- */

static void add_piece(struct call *c, const struct value *piece)
{
    static void (*const functions[TYPE_COUNT])(struct edit *, const struct value *) = {
        [TYPE_LIST] = add_list, [TYPE_SET] = add_set,       [TYPE_ZSET] = add_zset,
        [TYPE_HASH] = add_hash, [TYPE_STREAM] = add_stream,
    };
    struct edit edit;
    if (!call_check_value_size(c, piece) ||
        !call_edit_begin(c, c->argv[1], (enum object_type)piece->type, &edit))
        return;
    bool fits = functions[piece->type] != NULL &&
                (piece->type != TYPE_STREAM || continues_stream(edit.value, piece));
    if (fits)
        functions[piece->type](&edit, piece);
    call_edit_end(c, c->argv[1], &edit, fits);
    if (!fits)
        call_error(c, "ERR the piece does not continue the value");
}

static void piece_command(struct call *c)
{
    enum { ELEMENT_SIZE = 16 }; /* approximate size of a small element */
    struct rdb_result result;
    if (!call_expect_work(c, c->argv[2].size / ELEMENT_SIZE))
        return;
    if (rdb_read_payload(c->argv[2], c->types, &result) == RDB_OK && result.value != NULL)
        add_piece(c, result.value);
    else
        call_error(c, "ERR Bad data format");
    rdb_result_free(&result);
}

const struct command exec_upstream_piece_command = {
    .name = "upstream-piece",
    .arity = 3,
    .flags = CMD_WRITE,
    .function = piece_command,
    .key_specs = {{.begin = KEY_BEGIN_INDEX, .begin_index = 1, .step = 1, .flags = KEY_RW}},
};

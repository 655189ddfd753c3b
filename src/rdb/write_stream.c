/* Writes streams in the format RDB_STREAM_2, which stream.c describes. */
#include "base/endian.h"
#include "rdb/encoder.h"
#include "rdb/rdb.h"
#include "types/stream/stream.h"

enum {
    ID_SIZE = 16,
    NODE_ENTRIES_MAX = 100,
    NODE_SIZE = 64 * 1024, /* Nodes of large entries have fewer of them, to be about this size. */
};

/* ---- entries ---- */

static void put_id(struct buf *out, struct stream_id id)
{
    uint8_t *at = buf_extend(out, ID_SIZE);
    put_be64(at, id.ms);
    put_be64(at + 8, id.seq);
}

/* Writes the two numbers of an id in the format of sizes, which has a variable length. */
static void put_id_as_sizes(struct buf *out, struct stream_id id)
{
    rdb_put_size(out, id.ms);
    rdb_put_size(out, id.seq);
}

/* Writes the difference of two numbers. It may wrap around, as in Redis. */
static void put_delta(struct buf *out, uint64_t value, uint64_t base)
{
    listpack_put_int(out, (int64_t)(value - base));
}

/* Writes an entry with its own field names. It cannot refer to the fields of the node's master
 * entry, because put_node writes a master entry without fields. */
static void put_entry(struct buf *out, struct stream_entry *entry, struct stream_id first)
{
    uint32_t pair_count = entry->pair_count;
    listpack_put_int(out, 0);
    put_delta(out, entry->id.ms, first.ms);
    put_delta(out, entry->id.seq, first.seq);
    listpack_put_int(out, pair_count);
    for (uint32_t i = 0; i < pair_count; i++) {
        struct stream_text field, value;
        stream_entry_next_pair(entry, &field, &value);
        listpack_put(out, field.bytes);
        listpack_put(out, value.bytes);
    }
    listpack_put_int(out, 2 * (int64_t)pair_count + 4);
}

static void put_node(struct rdb_writer *writer, struct buf *out)
{
    enum { MASTER_ITEMS = 5 };
    struct rdb_stream_node *node = &writer->node;
    struct buf whole = {0};
    listpack_begin(&whole);
    listpack_put_int(&whole, node->count);
    listpack_put_int(&whole, 0);
    listpack_put_int(&whole, 1);
    listpack_put(&whole, BYTES_LITERAL("-"));
    listpack_put_int(&whole, 0);
    buf_append(&whole, buf_bytes(&node->entries));
    listpack_end(&whole, 0, node->items + MASTER_ITEMS);
    rdb_put_size(out, ID_SIZE);
    put_id(out, node->first);
    rdb_put_text(&writer->style, buf_bytes(&whole), out);
    buf_free(&whole);
    buf_clear(&node->entries);
    node->count = node->items = 0;
}

static void add_entry(struct rdb_writer *writer, struct stream_entry *entry, struct buf *out)
{
    struct rdb_stream_node *node = &writer->node;
    if (writer->count++ == 0)
        writer->first_id = entry->id;
    if (node->count++ == 0)
        node->first = entry->id;
    node->items += 5 + 2 * entry->pair_count;
    put_entry(&node->entries, entry, node->first);
    if (node->count == node->count_max)
        put_node(writer, out);
}

/* ---- groups ---- */

/* Writes the ids of the pending entries of a consumer; NULL: those of the released entries. */
static void put_pending_ids(const struct stream_group *group,
                            const struct stream_consumer *consumer, struct buf *out)
{
    struct stream_pending_walk walk =
        stream_pending_walk_begin(group, consumer, (struct stream_id){0});
    for (struct stream_pending pending; stream_pending_next(&walk, &pending);) {
        if (consumer != NULL || pending.consumer == 0)
            put_id(out, pending.id);
    }
}

/* Writes a consumer with its pending entries, and with `released` more that have no consumer. If
 * consumer is NULL, writes one with an empty name and only the released entries. */
static void put_consumer(const struct stream_group *group, const struct stream_consumer *consumer,
                         uint64_t released, struct buf *out)
{
    bool exists = consumer != NULL;
    rdb_put_string(out, exists ? buf_bytes(&consumer->name) : bytes_of(NULL, 0));
    put_le64(buf_extend(out, 8), exists ? (uint64_t)consumer->seen_ms : 0);
    rdb_put_size(out, (exists ? stream_pending_count(group, consumer) : 0) + released);
    if (exists)
        put_pending_ids(group, consumer, out);
    if (released > 0)
        put_pending_ids(group, NULL, out);
}

/* In this format, each pending entry has a consumer. So the entries that XNACK has released are
 * written as entries of a consumer with an empty name. If there is no such consumer, its seen time
 * is 0. RESTORE then releases the entries again. */
static void put_consumers(const struct stream_group *group, struct buf *out)
{
    const struct stream_consumer *nameless = stream_consumer_find(group, bytes_of(NULL, 0));
    uint64_t released = stream_count_released(group);
    bool needs_nobody = released > 0 && nameless == NULL;
    rdb_put_size(out, group->consumer_count + needs_nobody);
    if (needs_nobody)
        put_consumer(group, NULL, released, out);
    for (uint32_t i = 0; i < group->consumer_count; i++)
        put_consumer(group, group->consumers[i], group->consumers[i] == nameless ? released : 0,
                     out);
}

static void put_group(const struct stream_group *group, struct buf *out)
{
    rdb_put_string(out, buf_bytes(&group->name));
    put_id_as_sizes(out, group->last_id);
    rdb_put_size(out, (uint64_t)group->entries_read);
    rdb_put_size(out, stream_pending_count(group, NULL));
    struct stream_pending_walk walk = stream_pending_walk_begin(group, NULL, (struct stream_id){0});
    for (struct stream_pending pending; stream_pending_next(&walk, &pending);) {
        put_id(out, pending.id);
        put_le64(buf_extend(out, 8), (uint64_t)pending.delivered_ms);
        rdb_put_size(out, pending.times);
    }
    put_consumers(group, out);
}

/* ---- the encoder ---- */

/* The number of nodes comes before them, so all nodes but the last have the same count. */
static uint8_t begin(struct rdb_writer *writer, struct buf *out)
{
    uint64_t count = writer->value->count;
    uint64_t fitting = NODE_SIZE * count / (writer->memory + 1) + 1;
    writer->node.count_max = fitting < NODE_ENTRIES_MAX ? (uint32_t)fitting : NODE_ENTRIES_MAX;
    rdb_put_size(out, (count + writer->node.count_max - 1) / writer->node.count_max);
    return RDB_STREAM_2;
}

static void put_elements(struct rdb_writer *writer, struct buf *out)
{
    struct stream_walk walk =
        stream_walk_begin(writer->value, (struct stream_id){0}, STREAM_ID_MAX, false);
    for (struct stream_entry entry; stream_next(&walk, &entry);)
        add_entry(writer, &entry, out);
}

/* The format lists each pending entry twice, by group and by consumer, which is not the order of
 * the rows. So the rows of groups are loaded into the head. */
static bool put_row(struct rdb_writer *writer, struct bytes element, struct bytes row,
                    struct buf *out)
{
    if (!stream_is_entry_row(element)) {
        if (writer->head->form == VALUE_FORM_HEAD)
            stream_type.begin_load(&writer->head, writer->env);
        writer->value = writer->head;
        return stream_type.load_row(&writer->head, element, row, writer->env);
    }
    struct stream_entry entry;
    if (!stream_decode_entry_row(element, row, &entry))
        return false;
    add_entry(writer, &entry, out);
    return true;
}

static void end(struct rdb_writer *writer, struct buf *out)
{
    struct stream_info info = stream_info(writer->value);
    if (writer->node.count > 0)
        put_node(writer, out);
    rdb_put_size(out, writer->count);
    put_id_as_sizes(out, info.last_id);
    put_id_as_sizes(out, writer->first_id);
    put_id_as_sizes(out, info.max_deleted_id);
    rdb_put_size(out, info.entries_added);
    rdb_put_size(out, info.groups);
    for (uint32_t i = 0; i < info.groups; i++)
        put_group(stream_group_at(writer->value, i), out);
}

const struct rdb_encoder stream_type_encoder = {begin, put_elements, put_row, end};

/* Writes streams in the format RDB_STREAM_2, or in RDB_STREAM_4 for the lossless style.
 * stream.c describes the formats.
 *
 * The format lists the pending entries of a group twice, by id and by consumer, and each list
 * begins with its length. There may be more of them than fit into memory, so they are read in
 * several passes, always by id:
 *
 *     COUNT --> LIST --> OWNERS, once for each batch of consumers --> COUNT of the next group
 *
 * The ids of the first consumer of a batch are written at once. Those of the others are held until
 * the pass ends, so their size limits the batch. */
#include <stdlib.h>

#include "base/codec/row_key.h"
#include "base/util/endian.h"
#include "data/rdb/encoder.h"
#include "data/rdb/rdb.h"
#include "data/stream/stream.h"

enum {
    ID_SIZE = 16,
    NODE_ENTRIES_MAX = 100,
    HELD_SIZE_MAX = 8 << 20, /* half a million ids */
    NODE_SIZE = 64 * 1024,   /* Nodes of large entries have fewer of them, to be about this size. */
};

/* ---- entries ---- */

static void set_id(uint8_t *at, struct stream_id id)
{
    put_be64(at, id.ms);
    put_be64(at + 8, id.seq);
}

static void put_id(struct buf *out, struct stream_id id)
{
    set_id(buf_extend(out, ID_SIZE), id);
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

/* In this format, each pending entry has a consumer. So the entries that XNACK has released are
 * written as entries of a consumer with an empty name. If there is no such consumer, its seen time
 * is 0. RESTORE then releases the entries again. This consumer is always the first owner. */
struct owner {
    const struct stream_consumer *consumer; /* NULL: only for released entries */
    uint64_t left;                          /* ids that are not written yet */
    size_t held_at;                         /* the place for its next id in `held` */
};

struct owner_number {
    uint32_t number; /* of the consumer */
    uint32_t index;  /* in `owners` */
};

static struct owner *owner_at(const struct rdb_stream_group *state, size_t index)
{
    return (struct owner *)(void *)state->owners.data + index;
}

static size_t count_owners(const struct rdb_stream_group *state)
{
    return state->owners.size / sizeof(struct owner);
}

static int compare_numbers(const void *a, const void *b)
{
    uint32_t first = ((const struct owner_number *)a)->number;
    uint32_t second = ((const struct owner_number *)b)->number;
    return (first > second) - (first < second);
}

static void add_owner(struct rdb_stream_group *state, const struct stream_consumer *consumer)
{
    if (consumer != NULL && consumer->name.size == 0)
        buf_clear(&state->owners); /* It replaces the owner of the released entries. */
    const struct owner_number number = {consumer == NULL ? 0 : consumer->number,
                                        (uint32_t)count_owners(state)};
    const struct owner owner = {.consumer = consumer};
    buf_append(&state->by_number, bytes_of(&number, sizeof(number)));
    buf_append(&state->owners, bytes_of(&owner, sizeof(owner)));
}

static void begin_group(struct rdb_stream_group *state, const struct stream_group *group,
                        struct buf *out)
{
    rdb_put_string(out, buf_bytes(&group->name));
    put_id_as_sizes(out, group->last_id);
    rdb_put_size(out, (uint64_t)group->entries_read);
    buf_clear(&state->owners);
    buf_clear(&state->by_number);
    add_owner(state, NULL);
    for (uint32_t i = 0; i < group->consumer_count; i++)
        add_owner(state, group->consumers[i]);
    qsort(state->by_number.data, group->consumer_count + 1, sizeof(struct owner_number),
          compare_numbers);
    state->pending_count = 0;
    state->pass = RDB_PASS_COUNT;
}

/* Returns false if the entry has a consumer that does not exist. */
static bool put_pending(struct rdb_stream_group *state, const struct stream_pending *pending,
                        struct buf *out)
{
    if (state->pass == RDB_PASS_LIST) {
        put_id(out, pending->id);
        put_le64(buf_extend(out, 8), (uint64_t)pending->delivered_ms);
        rdb_put_size(out, pending->times);
        return true;
    }
    const struct owner_number key = {.number = pending->consumer};
    const struct owner_number *found =
        bsearch(&key, state->by_number.data, state->by_number.size / sizeof(key), sizeof(key),
                compare_numbers);
    if (found == NULL)
        return false;
    struct owner *owner = owner_at(state, found->index);
    if (state->pass == RDB_PASS_COUNT) {
        state->pending_count++;
        owner->left++;
    } else if (found->index == state->batch_from) {
        put_id(out, pending->id);
    } else if (found->index < state->batch_to && found->index > state->batch_from &&
               owner->left > 0) {
        set_id(state->held.data + owner->held_at, pending->id);
        owner->held_at += ID_SIZE;
        owner->left--;
    }
    return true;
}

static void put_owner(const struct rdb_writer *writer, const struct owner *owner, struct buf *out)
{
    const struct stream_consumer *consumer = owner->consumer;
    rdb_put_string(out, consumer != NULL ? buf_bytes(&consumer->name) : bytes_of(NULL, 0));
    put_le64(buf_extend(out, 8), consumer != NULL ? (uint64_t)consumer->seen_ms : 0);
    if (writer->style.is_lossless)
        put_le64(buf_extend(out, 8), consumer != NULL ? (uint64_t)consumer->active_ms : 0);
    rdb_put_size(out, owner->left);
}

/* Begins the pass for the next owners. Returns false if no owner with pending entries is left. */
static bool begin_batch(struct rdb_writer *writer, struct buf *out)
{
    struct rdb_stream_group *state = &writer->group;
    size_t at = state->batch_to, count = count_owners(state);
    for (; at < count && owner_at(state, at)->left == 0; at++)
        put_owner(writer, owner_at(state, at), out);
    if (at == count)
        return false;
    put_owner(writer, owner_at(state, at), out);
    state->batch_from = at;
    while (++at < count &&
           state->held.size + owner_at(state, at)->left * ID_SIZE <= HELD_SIZE_MAX) {
        struct owner *owner = owner_at(state, at);
        put_owner(writer, owner, &state->held);
        owner->held_at = state->held.size;
        (void)buf_extend(&state->held, owner->left * ID_SIZE);
    }
    state->batch_to = at;
    state->pass = RDB_PASS_OWNERS;
    return true;
}

/* Writes what follows a pass, and begins the next one. Returns false if the group is complete. */
static bool continue_group(struct rdb_writer *writer, struct buf *out)
{
    struct rdb_stream_group *state = &writer->group;
    if (state->pass == RDB_PASS_COUNT) {
        rdb_put_size(out, state->pending_count);
        state->pass = RDB_PASS_LIST;
        if (state->pending_count > 0)
            return true;
    }
    if (state->pass == RDB_PASS_LIST) {
        const struct owner *first = owner_at(state, 0);
        state->batch_to = first->consumer == NULL && first->left == 0 ? 1 : 0;
        rdb_put_size(out, count_owners(state) - state->batch_to);
    }
    buf_append(out, buf_bytes(&state->held));
    buf_clear(&state->held);
    return begin_batch(writer, out);
}

/* ---- the message history ---- */

/* The reader accepts a producer any number of times, so each message repeats its producer. */
static void put_message(void *ctx, struct bytes producer, struct bytes name, struct stream_id id)
{
    struct buf *out = ctx;
    rdb_put_string(out, producer);
    rdb_put_size(out, 1);
    rdb_put_string(out, name);
    put_id_as_sizes(out, id);
}

static void put_history(const struct value *value, struct buf *out)
{
    struct stream_message_history_info info = stream_message_history_info(value, 0);
    struct buf messages = {0};
    rdb_put_size(out, info.duration_s);
    rdb_put_size(out, info.size_max);
    rdb_put_size(out, stream_visit_messages(value, put_message, &messages));
    buf_append(out, buf_bytes(&messages));
    rdb_put_size(out, info.added);
    rdb_put_size(out, info.duplicates);
    buf_free(&messages);
}

/* ---- the encoder ---- */

/* The number of nodes comes before them, so all nodes but the last have the same count. */
static uint8_t begin(struct rdb_writer *writer, struct buf *out)
{
    uint64_t count = writer->value->count;
    uint64_t fitting = NODE_SIZE * count / (writer->memory + 1) + 1;
    writer->node.count_max = fitting < NODE_ENTRIES_MAX ? (uint32_t)fitting : NODE_ENTRIES_MAX;
    rdb_put_size(out, (count + writer->node.count_max - 1) / writer->node.count_max);
    if (writer->head != NULL)
        stream_append_pending_prefix(NULL, &writer->to);
    return writer->style.is_lossless ? RDB_STREAM_4 : RDB_STREAM_2;
}

static void put_elements(struct rdb_writer *writer, struct buf *out)
{
    struct stream_walk walk =
        stream_walk_begin(writer->value, (struct stream_id){0}, STREAM_ID_MAX, false);
    for (struct stream_entry entry; stream_next(&walk, &entry);) {
        walk.row.is_transient = writer->style.is_transient; /* The first step has set the cursor. */
        add_entry(writer, &entry, out);
    }
}

/* The first pass loads the rows of groups and consumers into the head. */
static bool put_row(struct rdb_writer *writer, struct bytes element, struct bytes row,
                    struct buf *out)
{
    struct stream_pending pending;
    if (writer->group.pass != RDB_PASS_NONE)
        return stream_decode_pending_row(element, row, &pending) &&
               put_pending(&writer->group, &pending, out);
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

static void end_entries(struct rdb_writer *writer, struct stream_info info, struct buf *out)
{
    if (writer->node.count > 0)
        put_node(writer, out);
    rdb_put_size(out, writer->count);
    put_id_as_sizes(out, info.last_id);
    put_id_as_sizes(out, writer->first_id);
    put_id_as_sizes(out, info.max_deleted_id);
    rdb_put_size(out, info.entries_added);
    rdb_put_size(out, info.groups);
}

/* Ends a pass. Returns the group whose pending entries the next pass reads, or NULL at the end. */
static const struct stream_group *begin_next_pass(struct rdb_writer *writer, struct buf *out)
{
    struct rdb_stream_group *state = &writer->group;
    struct stream_info info = stream_info(writer->value);
    if (state->pass == RDB_PASS_NONE)
        end_entries(writer, info, out);
    else if (continue_group(writer, out))
        return stream_group_at(writer->value, state->index);
    else
        state->index++;
    if (state->index == info.groups)
        return NULL;
    const struct stream_group *group = stream_group_at(writer->value, state->index);
    begin_group(state, group, out);
    return group;
}

static void put_pending_entries(struct rdb_writer *writer, const struct stream_group *group,
                                struct buf *out)
{
    struct stream_pending_walk walk = stream_pending_walk_begin(group, NULL, (struct stream_id){0});
    for (struct stream_pending pending; stream_pending_next(&walk, &pending);) {
        /* Only the damaged rows of a paged stream can name a consumer that does not exist. */
        if (!put_pending(&writer->group, &pending, out))
            paged_report_damage(stream_type.paged->paged_of(writer->value));
    }
}

static void end(struct rdb_writer *writer, struct buf *out)
{
    const struct stream_group *group;
    while ((group = begin_next_pass(writer, out)) != NULL && writer->head == NULL)
        put_pending_entries(writer, group, out);
    if (group == NULL && writer->style.is_lossless)
        put_history(writer->value, out);
    if (group == NULL)
        return;
    buf_clear(&writer->to);
    stream_append_pending_prefix(group, &writer->from);
    stream_append_pending_prefix(group, &writer->to);
    row_key_advance_past_prefix(&writer->to);
}

const struct rdb_encoder stream_type_encoder = {begin, put_elements, put_row, end};

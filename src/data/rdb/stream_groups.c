/* The steps of a stream that follow its entries and ids. stream.c has the grammar. */
#include <stdlib.h>

#include "data/rdb/stream_state.h"

/* A message of a producer. The names are positions in state->names. */
struct stored_message {
    struct stream_id id;
    uint64_t producer, name;
};

/* ---- groups ---- */

static bool read_group(struct rdb_reader *reader, struct stream_state *state, struct edit *edit)
{
    struct stream_id last;
    uint64_t read = (uint64_t)STREAM_READ_UNKNOWN;
    if (!rdb_read_part(reader) || !rdb_read_id_as_sizes(&reader->rest, &last) ||
        (reader->format != RDB_STREAM && !rdb_read_size(&reader->rest, &read)) ||
        !rdb_read_size(&reader->rest, &state->ids_left) ||
        stream_group_find(edit->value, buf_bytes(&reader->part)) != NULL)
        return false;
    /* The number can only be computed if this piece has all entries. */
    if (reader->format == RDB_STREAM && state->entry_count == edit->value->count)
        read = (uint64_t)stream_entries_read_at(edit->value, last);
    state->group = stream_group_add(edit, buf_bytes(&reader->part), last, (int64_t)read);
    state->unowned_count = state->ids_left;
    state->groups_left--;
    state->stage = STAGE_PENDING;
    return true;
}

static bool read_pending(struct rdb_reader *reader, struct stream_state *state, struct edit *edit)
{
    struct stream_id id;
    struct stream_pending known;
    uint64_t delivered_ms, times;
    if (!rdb_read_id(&reader->rest, &id) || !rdb_read_le64(&reader->rest, &delivered_ms) ||
        !rdb_read_size(&reader->rest, &times) || stream_pending_find(state->group, id, &known))
        return false;
    stream_pending_put(edit, state->group, NULL, id, (int64_t)delivered_ms, times);
    state->ids_left--;
    return true;
}

static bool read_consumer(struct rdb_reader *reader, struct stream_state *state, struct edit *edit)
{
    uint64_t seen_ms, active_ms;
    if (!rdb_read_part(reader) || !rdb_read_le64(&reader->rest, &seen_ms))
        return false;
    active_ms = seen_ms;
    if ((reader->format >= RDB_STREAM_3 && !rdb_read_le64(&reader->rest, &active_ms)) ||
        !rdb_read_size(&reader->rest, &state->ids_left) ||
        stream_consumer_find(state->group, buf_bytes(&reader->part)) != NULL)
        return false;
    state->consumer = NULL;
    /* write_stream.c gives the released entries to a consumer without a name and a time. */
    if (reader->part.size > 0 || seen_ms != 0) {
        state->consumer =
            stream_consumer_add(edit, state->group, buf_bytes(&reader->part), (int64_t)seen_ms);
        stream_consumer_set_active(state->consumer, (int64_t)active_ms);
    }
    state->owners_left--;
    state->stage = STAGE_OWNED;
    return true;
}

/* Gives a pending entry to the current consumer. Without one, the entry stays released. */
static bool read_owned(struct rdb_reader *reader, struct stream_state *state, struct edit *edit)
{
    struct stream_id id;
    struct stream_pending pending;
    if (!rdb_read_id(&reader->rest, &id) || !stream_pending_find(state->group, id, &pending) ||
        pending.consumer != 0 || state->unowned_count == 0)
        return false;
    stream_pending_put(edit, state->group, state->consumer, id, pending.delivered_ms,
                       pending.times);
    state->unowned_count--;
    state->ids_left--;
    return true;
}

/* ---- the message history ---- */

static bool read_history(struct rdb_reader *reader, struct stream_state *state, struct edit *edit)
{
    uint64_t duration_s, size_max;
    if (!rdb_read_size(&reader->rest, &duration_s) || !rdb_read_size(&reader->rest, &size_max) ||
        !rdb_read_size(&reader->rest, &state->owners_left) || duration_s < 1 ||
        duration_s > STREAM_IDMP_DURATION_MAX || size_max < 1 || size_max > STREAM_IDMP_SIZE_MAX)
        return false;
    (void)stream_configure_message_history(edit, (uint32_t)duration_s, (uint32_t)size_max);
    state->stage = STAGE_PRODUCERS;
    return true;
}

static bool read_producer(struct rdb_reader *reader, struct stream_state *state)
{
    if (!rdb_read_part(reader) || !rdb_read_size(&reader->rest, &state->ids_left) ||
        reader->part.size == 0)
        return false;
    state->producer = rdb_texts_add(&state->names, buf_bytes(&reader->part));
    state->owners_left--;
    state->stage = STAGE_MESSAGES;
    return true;
}

static bool read_message(struct rdb_reader *reader, struct stream_state *state)
{
    struct stored_message message = {.producer = state->producer};
    if (!rdb_read_part(reader) || !rdb_read_id_as_sizes(&reader->rest, &message.id) ||
        reader->part.size == 0)
        return false;
    message.name = rdb_texts_add(&state->names, buf_bytes(&reader->part));
    buf_append(&state->messages, bytes_of(&message, sizeof(message)));
    state->ids_left--;
    return true;
}

static int compare_messages(const void *a, const void *b)
{
    return stream_id_compare(((const struct stored_message *)a)->id,
                             ((const struct stored_message *)b)->id);
}

/* Adds the messages of all producers, oldest first. The format has no times, but the id of each
 * entry has the time at which it was added. */
static bool read_totals(struct rdb_reader *reader, struct stream_state *state, struct edit *edit)
{
    struct stored_message *messages = (void *)state->messages.data;
    size_t count = state->messages.size / sizeof(*messages);
    uint64_t added, duplicates;
    if (!rdb_read_size(&reader->rest, &added) || !rdb_read_size(&reader->rest, &duplicates) ||
        added > INT64_MAX || duplicates > INT64_MAX)
        return false;
    if (count > 0)
        qsort(messages, count, sizeof(*messages), compare_messages);
    for (size_t i = 0; i < count; i++) {
        struct bytes producer = rdb_texts_at(&state->names, messages[i].producer);
        struct bytes name = rdb_texts_at(&state->names, messages[i].name);
        struct stream_id id = messages[i].id, found;
        int64_t added_ms = id.ms < INT64_MAX ? (int64_t)id.ms : INT64_MAX;
        if (!stream_message_find(edit, producer, name, added_ms, &found))
            stream_message_add(edit, producer, name, id, added_ms);
    }
    stream_raise_message_totals(edit, added, duplicates);
    state->stage = STAGE_DONE;
    return true;
}

/* ---- the steps ---- */

static bool enter(struct stream_state *state, enum stream_stage stage)
{
    state->stage = stage;
    return true;
}

static bool end_consumers(struct rdb_reader *reader, struct stream_state *state)
{
    state->consumer = NULL;
    state->ids_left = 0;
    return (reader->format < RDB_STREAM_5 || rdb_read_size(&reader->rest, &state->ids_left)) &&
           enter(state, STAGE_RELEASED);
}

bool rdb_read_stream_groups_step(struct rdb_reader *reader, struct stream_state *state,
                                 struct edit *edit)
{
    switch (state->stage) {
    case STAGE_GROUPS:
        if (state->groups_left > 0)
            return read_group(reader, state, edit);
        return reader->format >= RDB_STREAM_4 ? read_history(reader, state, edit)
                                              : enter(state, STAGE_DONE);
    case STAGE_PENDING:
        if (state->ids_left > 0)
            return read_pending(reader, state, edit);
        return rdb_read_size(&reader->rest, &state->owners_left) && enter(state, STAGE_CONSUMERS);
    case STAGE_CONSUMERS:
        return state->owners_left > 0 ? read_consumer(reader, state, edit)
                                      : end_consumers(reader, state);
    case STAGE_OWNED:
        return state->ids_left > 0 ? read_owned(reader, state, edit)
                                   : enter(state, STAGE_CONSUMERS);
    case STAGE_RELEASED:
        return state->ids_left > 0 ? read_owned(reader, state, edit)
                                   : state->unowned_count == 0 && enter(state, STAGE_GROUPS);
    case STAGE_PRODUCERS:
        return state->owners_left > 0 ? read_producer(reader, state)
                                      : read_totals(reader, state, edit);
    case STAGE_MESSAGES:
        return state->ids_left > 0 ? read_message(reader, state) : enter(state, STAGE_PRODUCERS);
    case STAGE_NODES:
    case STAGE_DONE:
        break;
    }
    UNREACHABLE();
}

#include "exec/state/events.h"

#include "base/codec/row_key.h"
#include "base/codec/txn_rows.h"
#include "base/util/mutants.h"
#include "exec/state/state.h"
#include "raft/group/remote.h"

/* A keyspace event or a message that waits until its log entry is applied. In a buffer, the key or
 * channel and then the text of the message follow the struct. */
struct waiting_event {
    uint64_t index, term; /* The event is published when this log entry is applied. */
    const char *event;    /* NULL: a message */
    size_t name_size, text_size;
    int database; /* for a message: exec_message.kind */
};

/* In waiting_event.event: the name of the event is its text, with a null byte at the end. */
static const char NAME_IN_TEXT[] = "";

bool events_is_class_enabled(const struct exec *exec, char event_class)
{
    ASSERT(event_class != 0); /* strchr would find the end of the string. */
    const char *wanted = exec->limits.events;
    return wanted[0] != 0 && strchr(wanted, event_class) != NULL;
}

static struct waiting_event read_event(const struct buf *events, size_t at)
{
    struct waiting_event waiting;
    ASSERT(at <= events->size && events->size - at >= sizeof(waiting));
    memcpy(&waiting, events->data + at, sizeof(waiting));
    return waiting;
}

static size_t size_of_event(const struct waiting_event *waiting)
{
    return sizeof(*waiting) + waiting->name_size + waiting->text_size;
}

/* `name` points to the key or channel, which the text of a message follows. */
static void publish_event(struct exec *exec, const struct waiting_event *waiting,
                          const uint8_t *name)
{
    struct outbox_item item = {.kind = waiting->event == NULL ? OUTBOX_MESSAGE : OUTBOX_EVENT,
                               .number = waiting->database,
                               .name = bytes_of(name, waiting->name_size)};
    item.text = waiting->event == NULL || waiting->event == NAME_IN_TEXT
                    ? bytes_of(name + waiting->name_size, waiting->text_size)
                    : bytes_of(waiting->event, strlen(waiting->event) + 1);
    outbox_add(&exec->outbox, item);
}

static bool has_queued_events(const struct exec_shard *es)
{
    ASSERT(es->events.published <= es->events.queue.size);
    return es->events.published < es->events.queue.size &&
           es->events.newest_term == es->leadership.term;
}

uint64_t events_gate_of_queued(const struct exec_shard *es)
{
    return has_queued_events(es) ? es->events.newest_index : 0;
}

/* A missing key may have been deleted by an entry that is not applied yet, and a message must
 * follow the earlier writes of its client. To keep the queue in log order, both also wait for all
 * events before them. */
uint64_t events_gate_of_next(const struct exec_shard *es)
{
    uint64_t changed = cache_last_change_index(es->cache), queued = events_gate_of_queued(es);
    return queued > changed ? queued : changed;
}

/* Appends an event to the queue of the shard. The caller appends its name and its text. */
static void enqueue_event(struct exec_shard *es, struct waiting_event waiting, uint64_t index)
{
    ASSERT(!has_queued_events(es) || index >= es->events.newest_index);
    waiting.term = es->events.newest_term = es->leadership.term;
    waiting.index = es->events.newest_index = index;
    buf_append(&es->events.queue, bytes_of(&waiting, sizeof(waiting)));
}

uint64_t events_record(struct exec_shard *es, int database, char event_class, const char *event,
                       struct bytes key)
{
    ASSERT(event != NULL && key.size <= OBJECT_KEY_MAX);
    /* Internal keyspaces have no keys of clients. */
    if (database >= DATABASE_MAX || !events_is_class_enabled(es->exec, event_class))
        return 0;
    ASSERT(database >= 0 && database < DATABASE_MAX && (event_class == 'm' || es->cache->is_open));
    struct waiting_event waiting = {.event = event, .name_size = key.size, .database = database};
    if (es->events.held != NULL && !NODE_MUTANT(events_overtake_messages)) {
        buf_append(es->events.held, bytes_of(&waiting, sizeof(waiting)));
        buf_append(es->events.held, key);
        return 0;
    }
    uint64_t index = event_class == 'm' ? events_gate_of_next(es) : es->cache->open_index;
    if (index == 0) { /* The event depends on no uncommitted change. */
        publish_event(es->exec, &waiting, key.data);
        return 0;
    }
    enqueue_event(es, waiting, index);
    buf_append(&es->events.queue, key);
    return index;
}

static struct waiting_event describe_message(const struct exec_message *message)
{
    return (struct waiting_event){.name_size = message->channel.size,
                                  .text_size = message->text.size,
                                  .database = message->kind};
}

void events_store_message(struct request *request, const struct exec_message *message)
{
    struct waiting_event waiting = describe_message(message);
    ASSERT(request->wait.task != NULL);
    buf_append(&request->result.unpublished, bytes_of(&waiting, sizeof(waiting)));
    buf_append(&request->result.unpublished, message->channel);
    buf_append(&request->result.unpublished, message->text);
}

void events_store(struct request *request, int database, struct bytes name, struct bytes key)
{
    struct buf *events = &request->result.unpublished;
    struct waiting_event waiting = {.event = NAME_IN_TEXT,
                                    .name_size = key.size,
                                    .text_size = name.size + 1,
                                    .database = database};
    buf_append(events, bytes_of(&waiting, sizeof(waiting)));
    buf_append(events, key);
    buf_append(events, name);
    buf_append_u8(events, 0);
}

bool events_can_queue_message(const struct exec *exec, struct exec_gate gate)
{
    const struct exec_shard *es = &exec->shards[gate.shard];
    return es->holder == NULL && gate.term == es->leadership.term &&
           gate.index > shard_applied_index(es->shard) &&
           (!has_queued_events(es) || gate.index >= es->events.newest_index);
}

void events_queue_message(struct exec *exec, struct exec_gate gate,
                          const struct exec_message *message)
{
    struct exec_shard *es = &exec->shards[gate.shard];
    ASSERT(events_can_queue_message(exec, gate));
    enqueue_event(es, describe_message(message), gate.index);
    buf_append(&es->events.queue, message->channel);
    buf_append(&es->events.queue, message->text);
}

void events_publish_stored(struct exec *exec, struct request *request)
{
    const struct buf *events = &request->result.unpublished;
    for (size_t at = 0; at < events->size;) {
        struct waiting_event waiting = read_event(events, at);
        publish_event(exec, &waiting, events->data + at + sizeof(waiting));
        at += size_of_event(&waiting);
    }
    buf_free(&request->result.unpublished);
}

void events_hold(struct exec_shard *es, struct request *request)
{
    es->events.held = request == NULL ? NULL : &request->result.unpublished;
}

void events_queue_held(struct exec_shard *es, struct request *request, uint64_t index)
{
    struct buf *events = &request->result.unpublished;
    for (size_t at = 0; at < events->size;) {
        struct waiting_event waiting = read_event(events, at);
        enqueue_event(es, waiting, index);
        buf_append(&es->events.queue, bytes_of(events->data + at + sizeof(waiting),
                                               waiting.name_size + waiting.text_size));
        at += size_of_event(&waiting);
    }
    buf_free(events);
}

void events_encode_held(const struct request *request, struct buf *out)
{
    const struct buf *events = &request->result.unpublished;
    for (size_t at = 0; at < events->size;) {
        struct waiting_event waiting = read_event(events, at);
        struct bytes key = bytes_of(events->data + at + sizeof(waiting), waiting.name_size);
        ASSERT(waiting.event != NULL); /* Only a session publishes messages. */
        txn_event_append(out, &(struct txn_event){(uint16_t)waiting.database,
                                                  bytes_of_string(waiting.event), key});
        at += size_of_event(&waiting);
    }
}

void events_drop_held(struct request *request)
{
    buf_free(&request->result.unpublished);
}

/* The published part at the start of the queue is removed only when it is at least half of the
 * queue, so that each event is moved at most once on average. */
static void remove_published_events(struct exec_shard *es)
{
    ASSERT(es->events.published <= es->events.queue.size);
    if (es->events.published < es->events.queue.size / 2)
        return;
    buf_consume(&es->events.queue, es->events.published);
    es->events.published = 0;
}

/* Publishes the events of the applied entry, and drops the events of replaced entries. Terms never
 * decrease along the log. So an event with an earlier term belongs to an entry that was replaced,
 * and an event with a later term or index belongs to a later entry. */
void events_publish_applied(struct exec_shard *es, const struct entry *entry)
{
    while (es->events.published < es->events.queue.size) {
        size_t at = es->events.published;
        struct waiting_event waiting = read_event(&es->events.queue, at);
        if (waiting.term > entry->term ||
            (waiting.term == entry->term && waiting.index > entry->index))
            break;
        es->events.published += size_of_event(&waiting);
        ASSERT(es->events.published <= es->events.queue.size);
        if (waiting.index == entry->index && waiting.term == entry->term)
            publish_event(es->exec, &waiting, es->events.queue.data + at + sizeof(waiting));
    }
    remove_published_events(es);
}

/* ---- changed keys ---- */

void events_track_changes(struct exec *exec, bool is_on)
{
    exec->tracks_changes = is_on;
}

uint64_t events_reported_index(const struct exec *exec, uint32_t shard)
{
    const struct exec_shard *es = &exec->shards[shard];
    const struct entry *large = es->large.entry; /* A follower reports its keys in later turns. */
    uint64_t applied = shard_applied_index(es->shard);
    if (es->remote.reported_index > applied && shard_is_remote(es->shard))
        return es->remote.reported_index;
    return large != NULL && large->index == applied ? applied - 1 : applied;
}

void events_report_any_change(struct exec *exec, uint32_t shard, uint64_t index)
{
    outbox_add(&exec->outbox, (struct outbox_item){.kind = OUTBOX_ALL_CHANGED,
                                                   .gate = {.shard = shard, .index = index}});
}

void events_report_all_keys(const struct exec_shard *es)
{
    ASSERT(!exec_leads(es)); /* A leader knows its changes. */
    if (es->exec->tracks_changes)
        events_report_any_change(es->exec, es->id, shard_applied_index(es->shard));
}

bool events_rows_change_databases(struct bytes rows)
{
    struct row_key key;
    for (struct row row; rows_next(&rows, &row) == ROWS_OK;) {
        if (row.key.data[0] == ROW_KIND_META && row_key_decode(row.key, &key) &&
            bytes_equal(key.name, CACHE_MAP_NAME))
            return true;
    }
    return false;
}

static void report_row(const struct exec_shard *es, uint64_t index, struct bytes row_key)
{
    struct row_key key;
    if (row_key_decode(row_key, &key) && key.kind == ROW_KIND_KEY &&
        !keyspace_id_is_internal(key.ksid))
        outbox_add(&es->exec->outbox,
                   (struct outbox_item){.kind = OUTBOX_KEY_CHANGED,
                                        .name = key.name,
                                        .gate = {.shard = es->id, .index = index}});
}

/* The keys of a P row are reported, because a client may read another part of the transaction
 * before this shard has applied the finish (L15). */
void events_report_changes(const struct exec_shard *es, uint64_t index, struct bytes rows)
{
    ASSERT(es->exec->tracks_changes);
    struct txn_prepared prepared;
    for (struct row row; rows_next(&rows, &row) == ROWS_OK;) {
        if (row.key.data[0] != ROW_KIND_PREPARED || !txn_prepared_decode(row.value, &prepared)) {
            report_row(es, index, row.key);
            continue;
        }
        while (rows_next(&prepared.rows, &row) == ROWS_OK)
            report_row(es, index, row.key);
    }
}

void events_report_entry(const struct exec_shard *es, uint64_t index, struct bytes rows,
                         bool is_flush_reported)
{
    if (!is_flush_reported && events_rows_change_databases(rows))
        events_report_any_change(es->exec, es->id, index);
    events_report_changes(es, index, rows);
}

void events_free_queue(struct exec_shard *es)
{
    buf_free(&es->events.queue);
}

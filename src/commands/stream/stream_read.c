/* XREAD and XREADGROUP. When a stream changes for which a blocked request waits, the command runs
 * again from its beginning. */
#include "base/codec/fields.h"
#include "base/util/buf.h"
#include "base/util/mem.h"
#include "commands/stream/stream_arguments.h"
#include "commands/stream/stream_commands.h"

enum {
    CLAIM_RETRY_MIN_MS = 100,
    STATE_ID_SIZE = 16, /* bytes of an id in the state of a blocked XREAD */
};

struct source {
    struct stream_id after; /* the client requests the entries above this id */
    bool is_new;            /* the id is ">": entries that were never delivered to the group */
    bool has_claims;        /* there are pending entries that XREADGROUP CLAIM can claim now */
};

struct read {
    bool is_group, has_group, no_ack, blocks;
    bool claims; /* CLAIM min-idle-time: also returns entries that are pending for so long */
    int64_t count, timeout_ms, min_idle_ms;
    struct bytes group, consumer;
    int first, stream_count; /* first key argument and number of keys; an id for each key follows */
    struct source *sources;
};

/* ---- arguments ---- */

static bool parse_block(struct call *c, int at, struct read *read)
{
    struct bytes name = c->argv[0];
    read->blocks = true;
    if (!c->in_script)
        return call_parse_timeout_ms(c, at, &read->timeout_ms);
    call_error(c, "ERR %.*s command is not allowed with BLOCK option from scripts", (int)name.size,
               (const char *)name.data);
    return false;
}

static bool is_group_option_allowed(struct call *c, const struct read *read, const char *option)
{
    if (!read->is_group)
        call_error(c,
                   "ERR The %s option is only supported by XREADGROUP. You called XREAD instead.",
                   option);
    return read->is_group;
}

static bool parse_claim(struct call *c, int at, struct read *read)
{
    if (!is_group_option_allowed(c, read, "CLAIM"))
        return false;
    read->claims = true;
    if (!call_parse_int_range(c, at, INT64_MIN, INT64_MAX, &read->min_idle_ms,
                              "ERR min-idle-time is not an integer or out of range"))
        return false;
    if (read->min_idle_ms >= 0)
        return true;
    call_error(c, "ERR min-idle-time must be a positive integer");
    return false;
}

/* Parses the options before STREAMS. If an option is invalid, replies an error and returns
 * false. */
static bool parse_options(struct call *c, struct read *read)
{
    for (int at = 1; at < c->argc; at++) {
        int left = c->argc - at - 1;
        if (call_is_word(c, at, "block") && left > 0) {
            if (!parse_block(c, ++at, read))
                return false;
        } else if (call_is_word(c, at, "count") && left > 0) {
            if (!call_parse_int(c, ++at, &read->count))
                return false;
            read->count = read->count < 0 ? 0 : read->count;
        } else if (call_is_word(c, at, "streams") && left > 0) {
            read->first = at + 1;
            read->stream_count = left / 2;
            if (left % 2 == 0)
                return true;
            call_error(c,
                       "ERR Unbalanced '%s' list of streams: for each stream key an ID or '%s' "
                       "must be specified.",
                       c->command->name, read->is_group ? ">" : "$");
            return false;
        } else if (call_is_word(c, at, "group") && left >= 2) {
            if (!is_group_option_allowed(c, read, "GROUP"))
                return false;
            read->has_group = true;
            read->group = c->argv[at + 1];
            read->consumer = c->argv[at + 2];
            at += 2;
        } else if (call_is_word(c, at, "claim") && left > 0) {
            if (!parse_claim(c, ++at, read))
                return false;
        } else if (call_is_word(c, at, "noack")) {
            if (!is_group_option_allowed(c, read, "NOACK"))
                return false;
            read->no_ack = true;
        } else {
            break;
        }
    }
    call_error_syntax(c);
    return false;
}

static bool find_stream(struct call *c, const struct read *read, int index,
                        const struct value **stream)
{
    return call_find_value(c, c->argv[read->first + index], TYPE_STREAM, stream);
}

/* Does not count the lookup. Redis counts two for each stream: for its id, and for its entries. */
static const struct value *find_stream_again(struct call *c, const struct read *read, int index)
{
    const struct object *object = call_peek(c, c->argv[read->first + index]);
    return object != NULL && object->type == TYPE_STREAM ? object_tail_pointer(object) : NULL;
}

static bool check_group(struct call *c, struct bytes key, const struct value *stream,
                        struct bytes group)
{
    if (stream != NULL && stream_group_find(stream, group) != NULL)
        return true;
    if (c->is_aborted) /* Each XREADGROUP on a paged stream starts again, on a fiber. */
        return false;
    call_error(c,
               "NOGROUP No such key '%.*s' or consumer group '%.*s' in XREADGROUP with GROUP "
               "option",
               NAME_TEXT(key), NAME_TEXT(group));
    return false;
}

/* The id `+` of XREAD means the last entry, since Redis 7.4. Returns the id below that of the last
 * entry. If the stream is empty, returns its last id, so that the request waits for a new entry. */
static struct stream_id id_before_last_entry(const struct value *stream)
{
    struct stream_walk walk = stream_walk_begin(stream, (struct stream_id){0}, STREAM_ID_MAX, true);
    struct stream_entry entry;
    struct stream_id id = stream_last_id(stream);
    if (stream_next(&walk, &entry)) {
        id = entry.id;
        (void)stream_id_decrement(&id);
    }
    return id;
}

static bool parse_source(struct call *c, const struct read *read, int index, struct source *source)
{
    struct bytes key = c->argv[read->first + index];
    int at = read->first + read->stream_count + index;
    const struct value *stream;
    if (!find_stream(c, read, index, &stream) ||
        (read->is_group && !check_group(c, key, stream, read->group)))
        return false;
    *source = (struct source){0};
    bool wants_last = bytes_equal(c->argv[at], BYTES_LITERAL("+"));
    if (wants_last || bytes_equal(c->argv[at], BYTES_LITERAL("$"))) {
        if (read->is_group) {
            call_error(c,
                       "ERR The %s ID is meaningless in the context of XREADGROUP: you want to "
                       "read the history of this consumer by specifying a proper ID, or use "
                       "the > ID to get new messages. The %s ID would just return an empty "
                       "result set.",
                       wants_last ? "+" : "$", wants_last ? "+" : "$");
            return false;
        }
        if (stream != NULL)
            source->after = wants_last ? id_before_last_entry(stream) : stream_last_id(stream);
        return true;
    }
    if (!bytes_equal(c->argv[at], BYTES_LITERAL(">")))
        return stream_id_parse_argument(c, at, 0, true, &source->after);
    source->is_new = true;
    if (read->is_group)
        return true;
    call_error(c, "ERR The > ID can be specified only when calling XREADGROUP using the GROUP "
                  "<group> <consumer> option.");
    return false;
}

/* Returns whether the request contains an id that depends on the last entry of its stream. Such an
 * id has the meaning that it had when the request was first blocked. So the ids of all streams are
 * the state of the blocked request (call_block). */
static bool has_relative_ids(const struct call *c, const struct read *read)
{
    for (int at = read->first + read->stream_count; at < c->argc && !read->is_group; at++) {
        if (call_is_word(c, at, "$") || call_is_word(c, at, "+"))
            return true;
    }
    return false;
}

static void append_state(const struct read *read, struct buf *state)
{
    for (int i = 0; i < read->stream_count; i++) {
        put_u64(state, read->sources[i].after.ms);
        put_u64(state, read->sources[i].after.seq);
    }
}

/* The state may come from another node. If it belongs to another request, it is ignored. */
static bool has_state(const struct call *c, const struct read *read)
{
    return c->block.state.size == (size_t)read->stream_count * STATE_ID_SIZE &&
           has_relative_ids(c, read);
}

/* Parses the ids of all streams. */
static bool parse_sources(struct call *c, struct read *read)
{
    for (int i = 0; i < read->stream_count; i++) {
        if (!parse_source(c, read, i, &read->sources[i]))
            return false;
    }
    struct fields state = fields_of(c->block.state);
    int known = has_state(c, read) ? read->stream_count : 0;
    for (int i = 0; i < known; i++) {
        read->sources[i].after.ms = read_u64(&state);
        read->sources[i].after.seq = read_u64(&state);
    }
    return true;
}

static bool parse_read(struct call *c, struct read *read)
{
    if (!parse_options(c, read))
        return false;
    if (!read->is_group || read->has_group)
        return true;
    call_error(c, "ERR Missing GROUP option for XREADGROUP");
    return false;
}

/* ---- availability ---- */

/* Loads the pages that the delivery of the first new entry uses, so that the edit does not hold the
 * shard meanwhile. Most further entries change the same pages. */
static void load_delivery_in_advance(const struct call *c, const struct value *stream,
                                     const struct read *read)
{
    const struct stream_group *group = stream_group_find(stream, read->group);
    stream_expect_delivery(stream, group, stream_consumer_find(group, read->consumer), c->now_ms);
    stream_await_expected(stream);
}

static bool has_entries(struct call *c, const struct read *read, int index,
                        const struct value *stream)
{
    if (stream == NULL)
        return false;
    if (read->is_group && (!read->sources[index].is_new || read->sources[index].has_claims))
        return true; /* the reply is a list of pending entries, which may be empty */
    struct stream_id after = read->is_group ? stream_group_find(stream, read->group)->last_id
                                            : read->sources[index].after;
    if (!stream_id_increment(&after))
        return false;
    if (read->is_group && value_is_paged(stream))
        load_delivery_in_advance(c, stream, read);
    struct stream_walk walk = stream_walk_begin(stream, after, STREAM_ID_MAX, false);
    struct stream_entry entry;
    return stream_next(&walk, &entry);
}

/* Looks for pending entries of one stream that can be claimed now. Returns the time after which the
 * next one can be claimed, at most `wait_ms`. */
static int64_t find_claimable_entries_of_stream(struct call *c, const struct read *read, int index,
                                                int64_t wait_ms)
{
    struct bytes key = c->argv[read->first + index];
    struct edit edit;
    if (!read->sources[index].is_new || !call_edit_begin(c, key, TYPE_STREAM, &edit))
        return wait_ms;
    struct stream_group *group = stream_group_find(edit.value, read->group);
    struct stream_pending oldest;
    int64_t idle_ms =
        stream_find_longest_idle(&edit, group, &oldest) ? c->now_ms - oldest.delivered_ms : -1;
    read->sources[index].has_claims = idle_ms >= read->min_idle_ms;
    call_edit_end(c, key, &edit, false);
    bool is_sooner = idle_ms >= 0 && read->min_idle_ms - idle_ms < wait_ms;
    return is_sooner ? read->min_idle_ms - idle_ms : wait_ms;
}

/* Looks for pending entries that can be claimed now. If there are none and the request blocks, the
 * command runs again when the next entry can be claimed. Entries that are delivered from now on can
 * be claimed after the minimum idle time at the earliest. */
static void find_claimable_entries(struct call *c, const struct read *read)
{
    int64_t wait_ms =
        read->min_idle_ms > CLAIM_RETRY_MIN_MS ? read->min_idle_ms : CLAIM_RETRY_MIN_MS;
    for (int i = 0; i < read->stream_count && !c->has_failed; i++)
        wait_ms = find_claimable_entries_of_stream(c, read, i, wait_ms);
    call_retry_after(c, wait_ms > 0 ? wait_ms : 1);
}

/* Returns true if the command must examine its streams before it may block again. XREADGROUP must
 * always do so, because it replies an error if the stream, and with it the group, was deleted.
 * XREAD must do so if its state was lost with the leadership. */
static bool must_examine_streams(struct call *c, const struct read *read)
{
    if (!read->is_group)
        return call_should_examine_keys(c, read->first, read->stream_count, TYPE_STREAM) ||
               (has_relative_ids(c, read) && !has_state(c, read));
    call_set_awaited_group(c, read->group, read->claims);
    return true;
}

static void reply_stream_key(struct call *c, const struct read *read, int index)
{
    reply_begin_row(&c->reply);
    reply_bulk(&c->reply, c->argv[read->first + index]);
}

/* ---- XREAD ---- */

static void reply_stream_entries(struct call *c, const struct read *read, int index)
{
    const struct value *stream = find_stream_again(c, read, index);
    struct stream_id from = read->sources[index].after;
    if (stream == NULL)
        return;
    reply_stream_key(c, read, index);
    (void)stream_id_increment(&from);
    (void)stream_reply_range(c, stream, from, STREAM_ID_MAX, false, (uint64_t)read->count);
}

/* ---- XREADGROUP ---- */

/* Updates the last id and the number of read entries of the group after the delivery of an
 * entry. */
static void advance_group(const struct value *stream, struct stream_group *group,
                          struct stream_id id)
{
    int64_t entries_read =
        stream_entries_read_after(stream, group->last_id, group->entries_read, id);
    stream_group_set_position(group, id, entries_read);
}

/* Adds the id of a delivered entry to the buffer, with its new number of deliveries. */
static void add_delivery(struct buf *deliveries, struct stream_id id, uint64_t times)
{
    struct stream_pending delivery = {.id = id, .times = times};
    buf_append(deliveries, bytes_of(&delivery, sizeof(delivery)));
}

static struct stream_pending delivery_at(const struct buf *deliveries, size_t index)
{
    struct stream_pending delivery;
    memcpy(&delivery, deliveries->data + index * sizeof(delivery), sizeof(delivery));
    return delivery;
}

/* Replies the pending entries that were idle for long enough, those first that were idle for
 * longest. Adds them to `deliveries`. */
static size_t reply_claimable_entries(struct call *c, struct edit *edit, struct stream_group *group,
                                      const struct read *read, struct buf *deliveries)
{
    struct stream_pending pending;
    size_t given = 0;
    while ((read->count == 0 || given < (size_t)read->count) &&
           stream_find_longest_idle(edit, group, &pending) &&
           c->now_ms - pending.delivered_ms >= read->min_idle_ms) {
        struct stream_entry entry;
        if (!stream_find_entry(edit->value, pending.id, &entry)) {
            ASSERT(stream_has_failed(edit->value));
            break;
        }
        stream_reply_delivery(c, &entry, c->now_ms - pending.delivered_ms, pending.times);
        add_delivery(deliveries, pending.id, pending.times + 1);
        stream_skip_longest_idle(group, &pending);
        given++;
    }
    return given;
}

/* Replies up to `count` new entries (0: all), and adds them to `deliveries`. */
static size_t reply_unread_entries(struct call *c, const struct edit *edit,
                                   const struct stream_group *group, const struct read *read,
                                   size_t count, struct buf *deliveries)
{
    struct stream_id from = group->last_id;
    (void)stream_id_increment(&from);
    struct stream_walk walk = stream_walk_begin(edit->value, from, STREAM_ID_MAX, false);
    struct stream_entry entry;
    size_t given = 0;
    for (; (count == 0 || given < count) && stream_next(&walk, &entry); given++) {
        add_delivery(deliveries, entry.id, 1);
        if (read->claims)
            stream_reply_delivery(c, &entry, 0, 0);
        else
            stream_reply_entry(c, &entry);
    }
    return given;
}

/* Replies new entries, and with CLAIM also pending ones, and adds them to the pending entries of
 * the consumer. First collects the ids and then changes the group, because iterators are invalid
 * after a change. */
static void reply_new_entries(struct call *c, struct edit *edit, struct stream_group *group,
                              struct stream_consumer *consumer, const struct read *read)
{
    struct buf deliveries = {0};
    size_t mark = reply_defer(&c->reply), unread = 0;
    size_t claimed = read->claims ? reply_claimable_entries(c, edit, group, read, &deliveries) : 0;
    if (read->count == 0 || claimed < (size_t)read->count)
        unread =
            reply_unread_entries(c, edit, group, read,
                                 read->count == 0 ? 0 : (size_t)read->count - claimed, &deliveries);
    reply_defer_array(&c->reply, mark, claimed + unread);
    for (size_t i = 0; i < claimed + unread; i++) {
        struct stream_pending delivery = delivery_at(&deliveries, i);
        if (i >= claimed)
            advance_group(edit->value, group, delivery.id);
        if (i < claimed || !read->no_ack)
            stream_pending_put(edit, group, consumer, delivery.id, c->now_ms, delivery.times);
    }
    if (claimed > 0 || (unread > 0 && !read->no_ack))
        stream_consumer_set_active(consumer, c->now_ms);
    if (unread > 0)
        stream_group_write_row(edit, group);
    buf_free(&deliveries);
}

/* Replies the pending entries of the consumer: those that it has received before, but not
 * acknowledged. For an entry that was deleted, replies nil instead of the fields. */
static void reply_pending_entries(struct call *c, struct edit *edit, struct stream_group *group,
                                  struct stream_consumer *consumer, struct stream_id from,
                                  const struct read *read)
{
    struct stream_pending_walk of_consumer = stream_pending_walk_begin(group, consumer, from);
    struct stream_pending pending;
    struct buf deliveries = {0};
    size_t mark = reply_defer(&c->reply), given = 0;
    for (; (read->count == 0 || given < (size_t)read->count) &&
           stream_pending_next(&of_consumer, &pending);
         given++) {
        struct stream_entry entry;
        if (stream_find_entry(edit->value, pending.id, &entry)) {
            stream_reply_entry(c, &entry);
            add_delivery(&deliveries, pending.id, pending.times + 1);
        } else {
            reply_array(&c->reply, 2);
            stream_reply_id(c, pending.id);
            reply_null_array(&c->reply);
        }
    }
    reply_defer_array(&c->reply, mark, given);
    for (size_t i = 0; i < deliveries.size / sizeof(pending); i++) {
        pending = delivery_at(&deliveries, i);
        stream_pending_put(edit, group, consumer, pending.id, c->now_ms, pending.times);
    }
    buf_free(&deliveries);
}

static void reply_group_entries(struct call *c, const struct read *read, int index)
{
    struct bytes key = c->argv[read->first + index];
    struct edit edit;
    struct stream_id from = read->sources[index].after;
    if (!call_edit_begin(c, key, TYPE_STREAM, &edit))
        return;
    struct stream_group *group = stream_group_find(edit.value, read->group);
    struct stream_consumer *consumer =
        stream_consumer_find_or_add(c, key, &edit, group, read->consumer);
    reply_stream_key(c, read, index);
    if (read->sources[index].is_new) {
        reply_new_entries(c, &edit, group, consumer, read);
    } else {
        (void)stream_id_increment(&from);
        reply_pending_entries(c, &edit, group, consumer, from, read);
    }
    stream_consumer_write_row(&edit, group, consumer);
    edit.signals = EDIT_SIGNALS_NOBODY;
    call_edit_end(c, key, &edit, true);
}

/* ---- XREAD and XREADGROUP ---- */

/* Sets is_ready[i] to true for each stream that has entries for the client. Returns the number of
 * these streams. */
static int find_ready_streams(struct call *c, const struct read *read, bool *is_ready)
{
    int count = 0;
    for (int i = 0; i < read->stream_count; i++) {
        const struct value *stream;
        is_ready[i] = find_stream(c, read, i, &stream) && has_entries(c, read, i, stream);
        count += is_ready[i];
    }
    return count;
}

/* Replies the entries of all streams that have any. If a request contains the same stream twice,
 * the first reply may leave no entries for the second. */
static void reply_ready_streams(struct call *c, const struct read *read, const bool *is_ready)
{
    size_t mark = reply_defer(&c->reply), given = 0;
    for (int i = 0; i < read->stream_count; i++) {
        if (!is_ready[i] || (given > 0 && !has_entries(c, read, i, find_stream_again(c, read, i))))
            continue;
        given++;
        if (read->is_group)
            reply_group_entries(c, read, i);
        else
            reply_stream_entries(c, read, i);
    }
    reply_defer_table(&c->reply, mark, given);
}

/* Creates the consumer, or updates the time when it was last seen, in the groups of all streams
 * without new entries. For the other streams, reply_group_entries does this. If a change does not
 * fit into the log entry, replies an error and returns false. */
static bool update_consumers(struct call *c, const struct read *read, const bool *is_ready)
{
    for (int i = 0; i < read->stream_count; i++) {
        if (is_ready[i])
            continue; /* reply_group_entries updates the consumer */
        struct edit edit;
        struct bytes key = c->argv[read->first + i];
        if (!call_edit_begin(c, key, TYPE_STREAM, &edit))
            return false;
        struct stream_group *group = stream_group_find(edit.value, read->group);
        struct stream_consumer *consumer =
            stream_consumer_find_or_add(c, key, &edit, group, read->consumer);
        stream_consumer_write_row(&edit, group, consumer);
        edit.signals = EDIT_SIGNALS_NOBODY;
        call_edit_end(c, key, &edit, true);
    }
    return true;
}

/* Each delivery writes the row of a pending entry. */
static bool expect_deliveries(struct call *c, const struct read *read)
{
    uint64_t total = 0;
    for (int i = 0; i < read->stream_count; i++) {
        uint64_t count = call_count_elements(c, c->argv[read->first + i]);
        total += read->count > 0 && (uint64_t)read->count < count ? (uint64_t)read->count : count;
    }
    return call_expect_changes(c, total);
}

/* Each stream stores the names of the group and of the consumer, but the request has them once. */
static bool check_copies_of_names(struct call *c, const struct read *read)
{
    enum { COPIES = 8 }; /* measured at the peak: 5 in one shard, and 7.5 over several */
    uint64_t size = read->group.size + read->consumer.size;
    return size == 0 || call_check_memory(c, COPIES * size * (uint64_t)(read->stream_count - 1));
}

/* Blocks the request, unless it must not wait. */
static bool block(struct call *c, const struct read *read)
{
    struct buf state = {0};
    if (has_state(c, read) || !has_relative_ids(c, read))
        return call_block(c, read->timeout_ms, c->block.state);
    append_state(read, &state);
    bool is_blocked = call_block(c, read->timeout_ms, buf_bytes(&state));
    buf_free(&state);
    return is_blocked;
}

/* Replies the entries that the client requests. If there are none, blocks the request or replies
 * nil. */
static void reply_or_block(struct call *c, struct read *read, bool *is_ready)
{
    int count = 0;
    if (must_examine_streams(c, read)) {
        if (!parse_sources(c, read) || !check_copies_of_names(c, read))
            return;
        if (read->claims)
            find_claimable_entries(c, read);
        if (c->has_failed)
            return;
        count = find_ready_streams(c, read, is_ready);
        if (read->is_group && count > 0 &&
            (!expect_deliveries(c, read) || !call_check_edit_size(c)))
            return;
        if (read->is_group && (count > 0 || !c->block.was_blocked) &&
            !update_consumers(c, read, is_ready))
            return;
    }
    if (count > 0)
        reply_ready_streams(c, read, is_ready);
    else if (!read->blocks || !block(c, read))
        reply_null_array(&c->reply);
}

static void run_read(struct call *c, struct read read)
{
    if (c->block.is_timed_out) {
        reply_null_array(&c->reply);
        return;
    }
    if (!parse_read(c, &read) || (read.is_group && !call_expect_repeated_names(c)))
        return;
    bool *is_ready = mem_alloc((size_t)read.stream_count * sizeof(bool));
    read.sources = mem_alloc((size_t)read.stream_count * sizeof(*read.sources));
    reply_or_block(c, &read, is_ready);
    mem_free(is_ready);
    mem_free(read.sources);
}

void stream_xread(struct call *c)
{
    run_read(c, (struct read){0});
}

void stream_xreadgroup(struct call *c)
{
    run_read(c, (struct read){.is_group = true});
}

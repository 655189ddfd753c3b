/* XCLAIM and XAUTOCLAIM transfer pending entries to another consumer. XNACK releases them, so that
 * any consumer can claim them at once. */
#include "commands/stream/stream_arguments.h"
#include "commands/stream/stream_commands.h"

static bool find_stream_with_group(struct call *c, const struct value **stream)
{
    if (!call_find_value(c, c->argv[1], TYPE_STREAM, stream))
        return false;
    call_count_read(c, *stream != NULL);
    if (*stream != NULL && stream_group_find(*stream, c->argv[2]) != NULL)
        return true;
    call_error(c, "NOGROUP No such key '%.*s' or consumer group '%.*s'", NAME_TEXT(c->argv[1]),
               NAME_TEXT(c->argv[2]));
    return false;
}

static void reply_claimed_entry(struct call *c, const struct value *stream, struct stream_id id,
                                bool id_only)
{
    struct stream_entry entry;
    if (id_only)
        stream_reply_id(c, id);
    else if (stream_find_entry(stream, id, &entry))
        stream_reply_entry(c, &entry);
    else
        ASSERT(stream_has_failed(stream));
}

/* ---- XCLAIM ---- */

struct xclaim {
    /* `times` is the new number of deliveries. If it is -1, the old number is incremented, or kept
     * with the option JUSTID. */
    int64_t min_idle_ms, delivered_ms, times;
    int id_count;
    bool is_forced, id_only, has_last;
    struct stream_id last;
};

static bool parse_time(struct call *c, int at, const char *error, int64_t *value)
{
    return call_parse_int_range(c, at, INT64_MIN, INT64_MAX, value, error);
}

static bool parse_option(struct call *c, int *at, struct xclaim *xclaim)
{
    bool has_more = *at + 1 < c->argc;
    if (call_is_word(c, *at, "force")) {
        xclaim->is_forced = true;
    } else if (call_is_word(c, *at, "justid")) {
        xclaim->id_only = true;
    } else if (has_more && call_is_word(c, *at, "idle")) {
        if (!parse_time(c, ++*at, "ERR Invalid IDLE option argument for XCLAIM",
                        &xclaim->delivered_ms))
            return false;
        xclaim->delivered_ms = c->now_ms - xclaim->delivered_ms;
    } else if (has_more && call_is_word(c, *at, "time")) {
        return parse_time(c, ++*at, "ERR Invalid TIME option argument for XCLAIM",
                          &xclaim->delivered_ms);
    } else if (has_more && call_is_word(c, *at, "retrycount")) {
        return parse_time(c, ++*at, "ERR Invalid RETRYCOUNT option argument for XCLAIM",
                          &xclaim->times);
    } else if (has_more && call_is_word(c, *at, "lastid")) {
        xclaim->has_last = true;
        return stream_id_parse_argument(c, ++*at, 0, true, &xclaim->last);
    } else {
        call_error(c, "ERR Unrecognized XCLAIM option '%.*s'", NAME_TEXT(c->argv[*at]));
        return false;
    }
    return true;
}

/* A minimum of 0 accepts every entry, also one that a server with a later clock has delivered. */
static bool is_idle(const struct call *c, const struct stream_pending *pending, int64_t min_idle_ms)
{
    return min_idle_ms == 0 || c->now_ms - pending->delivered_ms >= min_idle_ms;
}

static bool parse_xclaim(struct call *c, struct xclaim *xclaim)
{
    struct stream_id id;
    *xclaim = (struct xclaim){.delivered_ms = -1, .times = -1};
    if (!parse_time(c, 4, "ERR Invalid min-idle-time argument for XCLAIM", &xclaim->min_idle_ms))
        return false;
    xclaim->min_idle_ms = xclaim->min_idle_ms < 0 ? 0 : xclaim->min_idle_ms;
    while (5 + xclaim->id_count < c->argc &&
           stream_id_parse(c->argv[5 + xclaim->id_count], 0, true, &id))
        xclaim->id_count++;
    for (int at = 5 + xclaim->id_count; at < c->argc; at++) {
        if (!parse_option(c, &at, xclaim))
            return false;
    }
    bool is_time = xclaim->delivered_ms >= 0 && xclaim->delivered_ms <= c->now_ms;
    if (!is_time)
        xclaim->delivered_ms = c->now_ms;
    return true;
}

/* Transfers one pending entry to the consumer. Returns false if the entry was delivered too
 * recently, is not pending, or was deleted. */
static bool claim_entry(struct call *c, struct edit *edit, struct stream_group *group,
                        const struct xclaim *xclaim, struct stream_id id)
{
    /* With FORCE, an entry that is not pending is treated as if it had been delivered once. */
    struct stream_pending pending = {.times = 1};
    bool is_pending = stream_pending_find(group, id, &pending);
    if (!stream_has_entry(edit->value, id)) {
        (void)stream_pending_remove(edit, group, id);
        return false;
    }
    if (is_pending ? !is_idle(c, &pending, xclaim->min_idle_ms) : !xclaim->is_forced)
        return false;
    uint64_t times = pending.times;
    if (xclaim->times >= 0)
        times = (uint64_t)xclaim->times;
    else if (!xclaim->id_only)
        times++;
    struct stream_consumer *consumer =
        stream_consumer_find_or_add(c, c->argv[1], edit, group, c->argv[3]);
    stream_pending_put(edit, group, consumer, id, xclaim->delivered_ms, times);
    stream_consumer_set_active(consumer, c->now_ms);
    return true;
}

void stream_xclaim(struct call *c)
{
    struct xclaim xclaim;
    const struct value *stream;
    struct edit edit;
    if (!find_stream_with_group(c, &stream) || !parse_xclaim(c, &xclaim))
        return;
    stream_load_entries_in_advance(c, stream, stream_group_find(stream, c->argv[2]), 5,
                                   xclaim.id_count);
    if (!call_edit_begin(c, c->argv[1], TYPE_STREAM, &edit))
        return;
    struct stream_group *group = stream_group_find(edit.value, c->argv[2]);
    size_t mark = reply_defer(&c->reply), count = 0;
    if (xclaim.has_last && stream_id_compare(xclaim.last, group->last_id) > 0) {
        stream_group_set_position(group, xclaim.last, group->entries_read);
        stream_group_write_row(&edit, group);
    }
    struct stream_consumer *consumer =
        stream_consumer_find_or_add(c, c->argv[1], &edit, group, c->argv[3]);
    for (int i = 0; i < xclaim.id_count; i++) {
        struct stream_id id;
        if (!stream_id_parse(c->argv[5 + i], 0, true, &id) ||
            !claim_entry(c, &edit, group, &xclaim, id))
            continue;
        reply_claimed_entry(c, edit.value, id, xclaim.id_only);
        count++;
    }
    reply_defer_array(&c->reply, mark, count);
    stream_consumer_write_row(&edit, group, consumer);
    edit.signals = EDIT_SIGNALS_NOBODY;
    call_edit_end(c, c->argv[1], &edit, true);
}

/* ---- XAUTOCLAIM ---- */

struct xautoclaim {
    int64_t min_idle_ms, count;
    bool id_only;
    struct stream_id start;
};

static bool parse_xautoclaim(struct call *c, struct xautoclaim *xautoclaim)
{
    struct stream_id ignored;
    *xautoclaim = (struct xautoclaim){.count = 100};
    if (!parse_time(c, 4, "ERR Invalid min-idle-time argument for XAUTOCLAIM",
                    &xautoclaim->min_idle_ms))
        return false;
    xautoclaim->min_idle_ms = xautoclaim->min_idle_ms < 0 ? 0 : xautoclaim->min_idle_ms;
    if (!stream_interval_parse(c, 5, 5, &xautoclaim->start, &ignored))
        return false;
    for (int at = 6; at < c->argc; at++) {
        if (call_is_word(c, at, "count") && at + 1 < c->argc) {
            if (!call_parse_int_range(c, ++at, 1, INT64_MAX / 16, &xautoclaim->count,
                                      "ERR COUNT must be > 0"))
                return false;
        } else if (call_is_word(c, at, "justid")) {
            xautoclaim->id_only = true;
        } else {
            call_error_syntax(c);
            return false;
        }
    }
    return true;
}

/* The result of one step of XAUTOCLAIM: the pending entries to transfer, and the pending entries
 * that were deleted from the stream. */
struct found {
    struct buf claimed, deleted; /* arrays of struct stream_pending */
    struct stream_id next;
};

static void find_claimable_entries(struct call *c, const struct value *stream,
                                   const struct stream_group *group,
                                   const struct xautoclaim *xautoclaim, struct found *found)
{
    int64_t attempts = xautoclaim->count * 10, left = xautoclaim->count;
    struct stream_pending_walk walk = stream_pending_walk_begin(group, NULL, xautoclaim->start);
    struct stream_pending pending;
    for (; attempts > 0 && left > 0 && stream_pending_next(&walk, &pending); attempts--) {
        if (!stream_has_entry(stream, pending.id)) {
            buf_append(&found->deleted, bytes_of(&pending, sizeof(pending)));
            left--;
        } else if (is_idle(c, &pending, xautoclaim->min_idle_ms)) {
            buf_append(&found->claimed, bytes_of(&pending, sizeof(pending)));
            left--;
        }
    }
    found->next = stream_pending_next(&walk, &pending) ? pending.id : (struct stream_id){0};
}

static struct stream_pending pending_at(const struct buf *array, size_t index)
{
    struct stream_pending pending;
    memcpy(&pending, array->data + index * sizeof(pending), sizeof(pending));
    return pending;
}

static void claim_found_entries(struct call *c, struct edit *edit, struct stream_group *group,
                                struct stream_consumer *consumer, const struct found *found,
                                bool id_only)
{
    size_t count = found->claimed.size / sizeof(struct stream_pending);
    reply_array(&c->reply, count);
    for (size_t i = 0; i < count; i++) {
        struct stream_pending old = pending_at(&found->claimed, i);
        stream_pending_put(edit, group, consumer, old.id, c->now_ms, old.times + (id_only ? 0 : 1));
        reply_claimed_entry(c, edit->value, old.id, id_only);
    }
    if (count > 0)
        stream_consumer_set_active(consumer, c->now_ms);
}

static void expect_found_entries(const struct stream_group *group, const struct buf *array)
{
    for (size_t i = 0; i < array->size / sizeof(struct stream_pending); i++)
        stream_expect_pending(group, pending_at(array, i).id);
}

static void claim_and_reply(struct call *c, const struct found *found, bool id_only)
{
    struct edit edit;
    if (!call_edit_begin(c, c->argv[1], TYPE_STREAM, &edit))
        return;
    struct stream_group *group = stream_group_find(edit.value, c->argv[2]);
    struct stream_consumer *consumer =
        stream_consumer_find_or_add(c, c->argv[1], &edit, group, c->argv[3]);
    reply_array(&c->reply, 3);
    stream_reply_id(c, found->next);
    claim_found_entries(c, &edit, group, consumer, found, id_only);
    size_t deleted = found->deleted.size / sizeof(struct stream_pending);
    reply_array(&c->reply, deleted);
    for (size_t i = 0; i < deleted; i++) {
        (void)stream_pending_remove(&edit, group, pending_at(&found->deleted, i).id);
        stream_reply_id(c, pending_at(&found->deleted, i).id);
    }
    stream_consumer_write_row(&edit, group, consumer);
    edit.signals = EDIT_SIGNALS_NOBODY;
    call_edit_end(c, c->argv[1], &edit, true);
}

void stream_xautoclaim(struct call *c)
{
    struct xautoclaim xautoclaim;
    const struct value *stream;
    struct found found = {0};
    if (!parse_xautoclaim(c, &xautoclaim)) {
        /* Redis has looked up the key by now, which clients see as the event "keymiss". */
        call_count_read(c, call_find_head(c, c->argv[1]) != NULL);
        return;
    }
    if (!find_stream_with_group(c, &stream))
        return;
    const struct stream_group *group = stream_group_find(stream, c->argv[2]);
    find_claimable_entries(c, stream, group, &xautoclaim, &found);
    if (value_is_paged(stream)) {
        expect_found_entries(group, &found.claimed);
        expect_found_entries(group, &found.deleted);
        stream_await_expected(stream);
    }
    claim_and_reply(c, &found, xautoclaim.id_only);
    buf_free(&found.claimed);
    buf_free(&found.deleted);
}

/* ---- XNACK, a command of Redis 8.8 (redis.io/docs/latest/commands/xnack) ---- */

struct xnack {
    enum { NACK_SILENT, NACK_FAIL, NACK_FATAL } mode;
    int first, count; /* the arguments with ids; count 0: not given */
    int64_t times;    /* RETRYCOUNT; -1: the mode determines the number of deliveries */
    bool is_forced;
};

static bool parse_nack_mode(struct call *c, struct xnack *xnack)
{
    if (call_is_word(c, 3, "silent"))
        xnack->mode = NACK_SILENT;
    else if (call_is_word(c, 3, "fail"))
        xnack->mode = NACK_FAIL;
    else if (call_is_word(c, 3, "fatal"))
        xnack->mode = NACK_FATAL;
    else
        call_error(c, "ERR mode must be SILENT, FAIL, or FATAL");
    return !c->has_failed;
}

/* Parses "numids id [id ...]" from argument `at` on. */
static bool parse_nack_ids(struct call *c, int at, struct xnack *xnack)
{
    int64_t count;
    if (!call_parse_int_range(c, at, 1, INT32_MAX, &count, "ERR numids must be a positive integer"))
        return false;
    if (count >= c->argc - at) {
        call_error(c, "ERR number of IDs doesn't match numids");
        return false;
    }
    xnack->first = at + 1;
    xnack->count = (int)count;
    return true;
}

static bool parse_xnack(struct call *c, struct xnack *xnack)
{
    *xnack = (struct xnack){.times = -1};
    if (!parse_nack_mode(c, xnack))
        return false;
    for (int at = 4; at < c->argc; at++) {
        bool has_more = at + 1 < c->argc;
        if (has_more && call_is_word(c, at, "ids")) {
            if (!parse_nack_ids(c, at + 1, xnack))
                return false;
            at += 1 + xnack->count;
        } else if (has_more && call_is_word(c, at, "retrycount")) {
            if (!call_parse_int(c, ++at, &xnack->times))
                return false;
            if (xnack->times < 0) {
                call_error(c, "ERR Invalid RETRYCOUNT value, must be >= 0");
                return false;
            }
        } else if (call_is_word(c, at, "force")) {
            xnack->is_forced = true;
        } else {
            call_error(c, "ERR Unrecognized XNACK option '%.*s'", NAME_TEXT(c->argv[at]));
            return false;
        }
    }
    if (xnack->count > 0)
        return stream_ids_are_valid(c, xnack->first, xnack->count);
    call_error(c, "ERR syntax error, expected IDS keyword");
    return false;
}

/* Returns the new number of deliveries of an entry that was delivered `times` times. */
static uint64_t times_after_nack(const struct xnack *xnack, uint64_t times)
{
    if (xnack->times >= 0)
        return (uint64_t)xnack->times;
    if (xnack->mode == NACK_FATAL)
        return STREAM_TIMES_MAX;
    return xnack->mode == NACK_SILENT && times > 0 ? times - 1 : times;
}

/* Releases one entry. With FORCE, the entry need not be pending, but it must exist. Returns false
 * if the entry cannot be released. The time of delivery becomes 0, so the entry is idle for longer
 * than any minimum that a consumer can request. */
static bool release_entry(struct edit *edit, struct stream_group *group, const struct xnack *xnack,
                          struct stream_id id)
{
    struct stream_pending pending = {.times = 0};
    if (!stream_pending_find(group, id, &pending) &&
        (!xnack->is_forced || !stream_has_entry(edit->value, id)))
        return false;
    stream_pending_put(edit, group, NULL, id, 0, times_after_nack(xnack, pending.times));
    return true;
}

void stream_xnack(struct call *c)
{
    struct xnack xnack;
    const struct value *stream;
    struct edit edit;
    int64_t released = 0;
    if (!find_stream_with_group(c, &stream) || !parse_xnack(c, &xnack) ||
        !call_edit_begin(c, c->argv[1], TYPE_STREAM, &edit))
        return;
    struct stream_group *group = stream_group_find(edit.value, c->argv[2]);
    for (int i = 0; i < xnack.count; i++) {
        struct stream_id id;
        released += stream_id_parse(c->argv[xnack.first + i], 0, true, &id) &&
                    release_entry(&edit, group, &xnack, id);
    }
    /* Consumers that wait with XREADGROUP CLAIM can claim the entries at once. */
    edit.signals = EDIT_SIGNALS_WAITERS;
    call_edit_end(c, c->argv[1], &edit, released > 0);
    reply_int(&c->reply, released);
}

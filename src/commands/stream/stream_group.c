/* XGROUP, XACK and XPENDING: commands on consumer groups. */
#include "commands/core/help.h"
#include "commands/stream/stream_arguments.h"
#include "commands/stream/stream_commands.h"
#include "data/registry/types.h"

/* ---- XGROUP ---- */

static bool check_stream_exists(struct call *c, const struct value *stream)
{
    if (stream != NULL)
        return true;
    call_error(c, "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you "
                  "may want to use the MKSTREAM option to create an empty stream automatically.");
    return false;
}

struct xgroup {
    bool makes_stream;
    int64_t entries_read;
};

static void reply_arguments_error(struct call *c)
{
    call_error(c,
               "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try XGROUP HELP.",
               NAME_TEXT(c->argv[1]));
}

static bool parse_xgroup(struct call *c, bool takes_mkstream, struct xgroup *xgroup)
{
    *xgroup = (struct xgroup){.entries_read = STREAM_READ_UNKNOWN};
    for (int at = 5; at < c->argc; at++) {
        if (takes_mkstream && call_is_word(c, at, "mkstream")) {
            xgroup->makes_stream = true;
        } else if (call_is_word(c, at, "entriesread") && at + 1 < c->argc) {
            if (!call_parse_int(c, ++at, &xgroup->entries_read))
                return false;
            if (xgroup->entries_read < 0 && xgroup->entries_read != STREAM_READ_UNKNOWN) {
                call_error(c, "ERR value for ENTRIESREAD must be positive or -1");
                return false;
            }
        } else {
            reply_arguments_error(c);
            return false;
        }
    }
    return true;
}

/* Checks that no option was given twice, which the number of arguments shows. If one was, replies
 * an error and returns false. As in Redis, this check comes after all others. */
static bool check_argument_count(struct call *c, bool takes_mkstream)
{
    if (takes_mkstream ? c->argc <= 8 : c->argc == 5 || c->argc == 7)
        return true;
    reply_arguments_error(c);
    return false;
}

/* Parses the last id of a group; "$" means the last id of the stream. If the id is invalid, replies
 * an error and returns false. */
static bool parse_last_id(struct call *c, const struct value *stream, bool is_strict,
                          struct stream_id *id)
{
    if (!bytes_equal(c->argv[4], BYTES_LITERAL("$")))
        return stream_id_parse_argument(c, 4, 0, is_strict, id);
    *id = stream == NULL ? (struct stream_id){0} : stream_last_id(stream);
    return true;
}

void stream_xgroup_create(struct call *c)
{
    struct xgroup xgroup;
    const struct value *stream;
    struct stream_id last;
    struct edit edit;
    if (!parse_xgroup(c, true, &xgroup) || !call_find_value(c, c->argv[2], TYPE_STREAM, &stream) ||
        (!xgroup.makes_stream && !check_stream_exists(c, stream)) ||
        !check_argument_count(c, true) || !parse_last_id(c, stream, true, &last) ||
        !call_edit_begin(c, c->argv[2], TYPE_STREAM, &edit))
        return;
    bool exists = stream_group_find(edit.value, c->argv[3]) != NULL;
    if (!exists)
        (void)stream_group_add(&edit, c->argv[3], last, xgroup.entries_read);
    edit.signals = EDIT_SIGNALS_NOBODY;
    call_edit_end(c, c->argv[2], &edit, !exists);
    if (exists) {
        call_error(c, "BUSYGROUP Consumer Group name already exists");
        return;
    }
    call_notify(c, 't', "xgroup-create", c->argv[2]);
    reply_ok(&c->reply);
}

/* Looks up the stream and checks that the group exists. If not, replies an error and returns
 * false. */
static bool find_stream_with_group(struct call *c, const struct value **stream)
{
    if (!call_find_value(c, c->argv[2], TYPE_STREAM, stream) || !check_stream_exists(c, *stream))
        return false;
    if (stream_group_find(*stream, c->argv[3]) != NULL)
        return true;
    call_error(c, "NOGROUP No such consumer group '%.*s' for key name '%.*s'",
               NAME_TEXT(c->argv[3]), NAME_TEXT(c->argv[2]));
    return false;
}

void stream_xgroup_setid(struct call *c)
{
    struct xgroup xgroup;
    const struct value *stream;
    struct stream_id last;
    struct edit edit;
    if (!parse_xgroup(c, false, &xgroup) || !find_stream_with_group(c, &stream) ||
        !check_argument_count(c, false) || !parse_last_id(c, stream, false, &last) ||
        !call_edit_begin(c, c->argv[2], TYPE_STREAM, &edit))
        return;
    struct stream_group *group = stream_group_find(edit.value, c->argv[3]);
    stream_group_set_position(group, last, xgroup.entries_read);
    stream_group_write_row(&edit, group);
    edit.signals = EDIT_SIGNALS_NOBODY;
    call_edit_end(c, c->argv[2], &edit, true);
    call_notify(c, 't', "xgroup-setid", c->argv[2]);
    reply_ok(&c->reply);
}

/* Each pending entry of the group has a row. They may be many more than the stream has entries. */
static bool expect_removal_of_pending(struct call *c, const struct value *stream)
{
    enum { PENDING_MEMORY_MIN = 32 };
    return call_expect_changes(c, value_memory(stream) / PENDING_MEMORY_MIN);
}

void stream_xgroup_destroy(struct call *c)
{
    const struct value *stream;
    struct edit edit;
    if (!call_find_value(c, c->argv[2], TYPE_STREAM, &stream) || !check_stream_exists(c, stream) ||
        !expect_removal_of_pending(c, stream) ||
        !call_edit_begin(c, c->argv[2], TYPE_STREAM, &edit))
        return;
    struct stream_group *group = stream_group_find(edit.value, c->argv[3]);
    bool existed = group != NULL;
    if (existed)
        stream_group_remove(&edit, group);
    edit.signals = EDIT_SIGNALS_WAITERS;
    call_edit_end(c, c->argv[2], &edit, existed);
    if (existed)
        call_notify(c, 't', "xgroup-destroy", c->argv[2]);
    reply_int(&c->reply, existed);
}

void stream_xgroup_createconsumer(struct call *c)
{
    const struct value *stream;
    struct edit edit;
    if (!find_stream_with_group(c, &stream) || !call_edit_begin(c, c->argv[2], TYPE_STREAM, &edit))
        return;
    struct stream_group *group = stream_group_find(edit.value, c->argv[3]);
    bool is_new = stream_consumer_find(group, c->argv[4]) == NULL;
    if (is_new)
        (void)stream_consumer_add(&edit, group, c->argv[4], c->now_ms);
    edit.signals = EDIT_SIGNALS_NOBODY;
    call_edit_end(c, c->argv[2], &edit, is_new);
    if (is_new)
        call_notify(c, 't', "xgroup-createconsumer", c->argv[2]);
    reply_int(&c->reply, is_new);
}

void stream_xgroup_delconsumer(struct call *c)
{
    const struct value *stream;
    struct edit edit;
    if (!find_stream_with_group(c, &stream) || !expect_removal_of_pending(c, stream) ||
        !call_edit_begin(c, c->argv[2], TYPE_STREAM, &edit))
        return;
    struct stream_group *group = stream_group_find(edit.value, c->argv[3]);
    struct stream_consumer *consumer = stream_consumer_find(group, c->argv[4]);
    bool existed = consumer != NULL;
    int64_t pending = existed ? (int64_t)stream_pending_count(group, consumer) : 0;
    if (existed)
        stream_consumer_remove(&edit, group, consumer);
    edit.signals = EDIT_SIGNALS_NOBODY;
    call_edit_end(c, c->argv[2], &edit, existed);
    if (existed)
        call_notify(c, 't', "xgroup-delconsumer", c->argv[2]);
    reply_int(&c->reply, pending);
}

void stream_xgroup_help(struct call *c)
{
    static const char *const LINES[] = {
        "CREATE <key> <groupname> <id|$> [option]",
        "    Create a group that reads the entries after an id. Options are:",
        "    * MKSTREAM",
        "      Create an empty stream if there is none.",
        "    * ENTRIESREAD entries_read",
        "      Set how many entries the group has read, for its lag.",
        "CREATECONSUMER <key> <groupname> <consumer>",
        "    Create a consumer.",
        "DELCONSUMER <key> <groupname> <consumer>",
        "    Remove a consumer and its pending entries.",
        "DESTROY <key> <groupname>",
        "    Remove a group.",
        "SETID <key> <groupname> <id|$> [ENTRIESREAD entries_read]",
        "    Set the last id delivered to a group.",
        NULL,
    };
    help_reply(c, "XGROUP", LINES);
}

/* ---- XACK ---- */

void stream_xack(struct call *c)
{
    const struct value *stream;
    struct edit edit;
    struct stream_id id;
    int64_t removed = 0;
    if (!call_find_value(c, c->argv[1], TYPE_STREAM, &stream))
        return;
    call_count_read(c, stream != NULL);
    struct stream_group *group = stream == NULL ? NULL : stream_group_find(stream, c->argv[2]);
    if (group == NULL) {
        reply_int(&c->reply, 0);
        return;
    }
    if (!stream_ids_are_valid(c, 3, c->argc - 3))
        return;
    stream_load_pending_in_advance(c, stream, group, 3, c->argc - 3);
    if (!call_edit_begin(c, c->argv[1], TYPE_STREAM, &edit))
        return;
    group = stream_group_find(edit.value, c->argv[2]);
    for (int i = 3; i < c->argc; i++)
        removed +=
            stream_id_parse(c->argv[i], 0, true, &id) && stream_pending_remove(&edit, group, id);
    edit.signals = EDIT_SIGNALS_NOBODY;
    call_edit_end(c, c->argv[1], &edit, removed > 0);
    reply_int(&c->reply, removed);
}

/* ---- XPENDING ---- */

enum { SHORT_REPLY_MAX = 10000 }; /* pending entries; less than a megabyte */

static void reply_summary(struct call *c, const struct stream_group *group)
{
    struct stream_id first, last;
    reply_array(&c->reply, 4);
    reply_int(&c->reply, (int64_t)stream_pending_count(group, NULL));
    if (!stream_pending_bounds(group, &first, &last)) {
        reply_null(&c->reply);
        reply_null(&c->reply);
        reply_null_array(&c->reply);
        return;
    }
    stream_reply_id(c, first);
    stream_reply_id(c, last);
    size_t mark = reply_defer(&c->reply), count = 0;
    for (uint32_t i = 0; i < group->consumer_count; i++) {
        const struct stream_consumer *consumer = group->consumers[i];
        uint64_t pending = stream_pending_count(group, consumer);
        if (pending == 0)
            continue;
        reply_array(&c->reply, 2);
        reply_bulk(&c->reply, buf_bytes(&consumer->name));
        reply_bulk_int(&c->reply, (int64_t)pending);
        count++;
    }
    reply_defer_array(&c->reply, mark, count);
}

struct xpending {
    int64_t min_idle_ms, count;
    struct stream_id from, to;
    bool has_consumer;
    struct bytes consumer;
};

static bool parse_xpending(struct call *c, struct xpending *xpending)
{
    int at = 3;
    *xpending = (struct xpending){0};
    if (c->argc < 6 || c->argc > 9) {
        call_error_syntax(c);
        return false;
    }
    if (call_is_word(c, 3, "idle")) {
        if (!call_parse_int(c, 4, &xpending->min_idle_ms))
            return false;
        at = 5;
        if (c->argc < 8) {
            call_error_syntax(c);
            return false;
        }
    }
    if (!call_parse_int(c, at + 2, &xpending->count))
        return false;
    xpending->count = xpending->count < 0 ? 0 : xpending->count;
    if (!stream_interval_parse(c, at, at + 1, &xpending->from, &xpending->to))
        return false;
    xpending->has_consumer = at + 3 < c->argc;
    if (xpending->has_consumer)
        xpending->consumer = c->argv[at + 3];
    return true;
}

static void reply_pending_entry(struct call *c, const struct stream_group *group,
                                const struct stream_pending *pending)
{
    int64_t idle_ms = c->now_ms - pending->delivered_ms;
    reply_array(&c->reply, 4);
    stream_reply_id(c, pending->id);
    stream_reply_consumer_name(c, group, pending);
    reply_int(&c->reply, pending->consumer == 0 ? -1 : idle_ms < 0 ? 0 : idle_ms);
    reply_int(&c->reply, (int64_t)pending->times);
}

static void reply_pending_list(struct call *c, const struct stream_group *group,
                               const struct xpending *xpending)
{
    const struct stream_consumer *consumer = NULL;
    if (xpending->has_consumer) {
        consumer = stream_consumer_find(group, xpending->consumer);
        if (consumer == NULL) {
            reply_array(&c->reply, 0);
            return;
        }
    }
    size_t mark = reply_defer(&c->reply), count = 0;
    struct stream_pending_walk walk = stream_pending_walk_begin(group, consumer, xpending->from);
    /* With IDLE, a short reply may need more pages than fit into memory. For a long reply, the
     * limit of the pinned pages is the limit of its size. */
    walk.row.is_transient = xpending->count <= SHORT_REPLY_MAX;
    struct stream_pending pending;
    while (count < (size_t)xpending->count && stream_pending_next(&walk, &pending) &&
           stream_id_compare(pending.id, xpending->to) <= 0) {
        if (c->now_ms - pending.delivered_ms < xpending->min_idle_ms)
            continue;
        reply_pending_entry(c, group, &pending);
        count++;
    }
    reply_defer_array(&c->reply, mark, count);
}

void stream_xpending(struct call *c)
{
    struct xpending xpending;
    const struct value *stream;
    bool is_summary = c->argc == 3;
    if ((!is_summary && !parse_xpending(c, &xpending)) ||
        !call_find_value(c, c->argv[1], TYPE_STREAM, &stream))
        return;
    const struct stream_group *group =
        stream == NULL ? NULL : stream_group_find(stream, c->argv[2]);
    if (group == NULL)
        call_error(c, "NOGROUP No such key '%.*s' or consumer group '%.*s'", NAME_TEXT(c->argv[1]),
                   NAME_TEXT(c->argv[2]));
    else if (is_summary)
        reply_summary(c, group);
    else
        reply_pending_list(c, group, &xpending);
}

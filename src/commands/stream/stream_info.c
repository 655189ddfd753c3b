/* XINFO: the state of a stream, its groups and its consumers. */
#include "commands/core/help.h"
#include "commands/stream/stream_arguments.h"
#include "commands/stream/stream_commands.h"

static bool find_stream(struct call *c, const struct value **stream)
{
    if (!call_find_value(c, c->argv[2], TYPE_STREAM, stream))
        return false;
    if (*stream == NULL)
        call_error(c, "ERR no such key");
    return *stream != NULL;
}

static void write_field_name(struct call *c, const char *name)
{
    reply_bulk_string(&c->reply, name);
}

static void write_id_field(struct call *c, const char *name, struct stream_id id)
{
    write_field_name(c, name);
    stream_reply_id(c, id);
}

static void reply_lag(struct call *c, const struct value *stream, const struct stream_group *group)
{
    uint64_t lag;
    write_field_name(c, "entries-read");
    if (group->entries_read == STREAM_READ_UNKNOWN)
        reply_null(&c->reply);
    else
        reply_int(&c->reply, group->entries_read);
    write_field_name(c, "lag");
    if (stream_lag(stream, group->last_id, group->entries_read, &lag))
        reply_int(&c->reply, (int64_t)lag);
    else
        reply_null(&c->reply);
}

/* ---- STREAM ---- */

/* Returns true if the stream uses the option IDMP of XADD. Only then does XINFO reply the fields
 * about IDMP, which do not exist in Redis 7.2. */
static bool uses_idmp(const struct stream_message_history_info *history)
{
    return history->added > 0 || history->duration_s != STREAM_IDMP_DURATION_DEFAULT ||
           history->size_max != STREAM_IDMP_SIZE_DEFAULT;
}

/* Begins the map that XINFO STREAM replies, and writes the fields that are the same with and
 * without FULL. The caller writes `more` other fields. */
static void reply_common_fields(struct call *c, const struct value *stream,
                                const struct stream_info *info, size_t more)
{
    struct stream_message_history_info history = stream_message_history_info(stream, c->now_ms);
    reply_map(&c->reply, 7 + (uses_idmp(&history) ? 6u : 0u) + more);
    reply_int_field(&c->reply, "length", stream->count);
    reply_int_field(&c->reply, "radix-tree-keys", (int64_t)info->nodes);
    reply_int_field(&c->reply, "radix-tree-nodes", (int64_t)info->nodes + 1);
    write_id_field(c, "last-generated-id", info->last_id);
    write_id_field(c, "max-deleted-entry-id", info->max_deleted_id);
    reply_int_field(&c->reply, "entries-added", (int64_t)info->entries_added);
    write_id_field(c, "recorded-first-entry-id", info->first_id);
    if (!uses_idmp(&history))
        return;
    reply_int_field(&c->reply, "idmp-duration", history.duration_s);
    reply_int_field(&c->reply, "idmp-maxsize", history.size_max);
    reply_int_field(&c->reply, "pids-tracked", (int64_t)history.producers);
    reply_int_field(&c->reply, "iids-tracked", (int64_t)history.messages);
    reply_int_field(&c->reply, "iids-added", (int64_t)history.added);
    reply_int_field(&c->reply, "iids-duplicates", (int64_t)history.duplicates);
}

static void reply_first_or_last_entry(struct call *c, const struct value *stream, bool is_last)
{
    struct stream_walk walk =
        stream_walk_begin(stream, (struct stream_id){0}, STREAM_ID_MAX, is_last);
    struct stream_entry entry;
    if (stream_next(&walk, &entry))
        stream_reply_entry(c, &entry);
    else
        reply_null(&c->reply);
}

/* Replies up to `most` pending entries of the group (0: all), with the names of their consumers. If
 * consumer is not NULL, replies only the entries of this consumer, without its name. */
static void reply_pending_entries(struct call *c, const struct stream_group *group,
                                  const struct stream_consumer *consumer, int64_t most)
{
    struct stream_pending_walk walk =
        stream_pending_walk_begin(group, consumer, (struct stream_id){0});
    struct stream_pending pending;
    size_t mark = reply_defer(&c->reply), count = 0;
    for (; (most == 0 || count < (size_t)most) && stream_pending_next(&walk, &pending); count++) {
        reply_array(&c->reply, consumer == NULL ? 4 : 3);
        stream_reply_id(c, pending.id);
        if (consumer == NULL)
            stream_reply_consumer_name(c, group, &pending);
        reply_int(&c->reply, pending.delivered_ms);
        reply_int(&c->reply, (int64_t)pending.times);
    }
    reply_defer_array(&c->reply, mark, count);
}

static void reply_consumer_full(struct call *c, const struct stream_group *group,
                                const struct stream_consumer *consumer, int64_t most)
{
    reply_map(&c->reply, 5);
    write_field_name(c, "name");
    reply_bulk(&c->reply, buf_bytes(&consumer->name));
    reply_int_field(&c->reply, "seen-time", consumer->seen_ms);
    reply_int_field(&c->reply, "active-time", consumer->active_ms);
    reply_int_field(&c->reply, "pel-count", (int64_t)stream_pending_count(group, consumer));
    write_field_name(c, "pending");
    reply_pending_entries(c, group, consumer, most);
}

static void reply_group_full(struct call *c, const struct value *stream,
                             const struct stream_group *group, int64_t most)
{
    reply_map(&c->reply, 7);
    write_field_name(c, "name");
    reply_bulk(&c->reply, buf_bytes(&group->name));
    write_id_field(c, "last-delivered-id", group->last_id);
    reply_lag(c, stream, group);
    reply_int_field(&c->reply, "pel-count", (int64_t)stream_pending_count(group, NULL));
    write_field_name(c, "pending");
    reply_pending_entries(c, group, NULL, most);
    write_field_name(c, "consumers");
    reply_array(&c->reply, group->consumer_count);
    for (uint32_t i = 0; i < group->consumer_count; i++)
        reply_consumer_full(c, group, group->consumers[i], most);
}

static void reply_full_info(struct call *c, const struct value *stream, int64_t most)
{
    struct stream_info info = stream_info(stream);
    reply_common_fields(c, stream, &info, 2);
    write_field_name(c, "entries");
    (void)stream_reply_range(c, stream, (struct stream_id){0}, STREAM_ID_MAX, false,
                             (uint64_t)most);
    write_field_name(c, "groups");
    reply_array(&c->reply, info.groups);
    for (uint32_t i = 0; i < info.groups; i++)
        reply_group_full(c, stream, stream_group_at(stream, i), most);
}

static void reply_short_info(struct call *c, const struct value *stream)
{
    struct stream_info info = stream_info(stream);
    reply_common_fields(c, stream, &info, 3);
    reply_int_field(&c->reply, "groups", info.groups);
    write_field_name(c, "first-entry");
    reply_first_or_last_entry(c, stream, false);
    write_field_name(c, "last-entry");
    reply_first_or_last_entry(c, stream, true);
}

void stream_xinfo_stream(struct call *c)
{
    const struct value *stream;
    int64_t most = 10;
    bool is_full = c->argc > 3;
    if (!find_stream(c, &stream))
        return;
    bool is_valid = !is_full || (call_is_word(c, 3, "full") &&
                                 (c->argc == 4 || (c->argc == 6 && call_is_word(c, 4, "count"))));
    if (!is_valid) {
        call_error_syntax(c);
        return;
    }
    if (c->argc == 6 && !call_parse_int(c, 5, &most))
        return;
    if (is_full)
        reply_full_info(c, stream, most < 0 ? 10 : most);
    else
        reply_short_info(c, stream);
}

/* ---- GROUPS, CONSUMERS ---- */

void stream_xinfo_groups(struct call *c)
{
    const struct value *stream;
    if (!find_stream(c, &stream))
        return;
    uint32_t count = stream_info(stream).groups;
    reply_array(&c->reply, count);
    for (uint32_t i = 0; i < count; i++) {
        const struct stream_group *group = stream_group_at(stream, i);
        reply_map(&c->reply, 6);
        write_field_name(c, "name");
        reply_bulk(&c->reply, buf_bytes(&group->name));
        reply_int_field(&c->reply, "consumers", group->consumer_count);
        reply_int_field(&c->reply, "pending", (int64_t)stream_pending_count(group, NULL));
        write_id_field(c, "last-delivered-id", group->last_id);
        reply_lag(c, stream, group);
    }
}

static int64_t elapsed_ms(const struct call *c, int64_t time_ms)
{
    return time_ms > c->now_ms ? 0 : c->now_ms - time_ms;
}

void stream_xinfo_consumers(struct call *c)
{
    const struct value *stream;
    if (!find_stream(c, &stream))
        return;
    const struct stream_group *group = stream_group_find(stream, c->argv[3]);
    if (group == NULL) {
        call_error(c, "NOGROUP No such consumer group '%.*s' for key name '%.*s'",
                   NAME_TEXT(c->argv[3]), NAME_TEXT(c->argv[2]));
        return;
    }
    reply_array(&c->reply, group->consumer_count);
    for (uint32_t i = 0; i < group->consumer_count; i++) {
        const struct stream_consumer *consumer = group->consumers[i];
        reply_map(&c->reply, 4);
        write_field_name(c, "name");
        reply_bulk(&c->reply, buf_bytes(&consumer->name));
        reply_int_field(&c->reply, "pending", (int64_t)stream_pending_count(group, consumer));
        reply_int_field(&c->reply, "idle", elapsed_ms(c, consumer->seen_ms));
        reply_int_field(&c->reply, "inactive",
                        consumer->active_ms < 0 ? -1 : elapsed_ms(c, consumer->active_ms));
    }
}

void stream_xinfo_help(struct call *c)
{
    static const char *const LINES[] = {
        "CONSUMERS <key> <groupname>",
        "    List the consumers of a group.",
        "GROUPS <key>",
        "    List the groups of a stream.",
        "STREAM <key> [FULL [COUNT <count>]",
        "    Describe the stream; FULL includes its entries and groups.",
        NULL,
    };
    help_reply(c, "XINFO", LINES);
}

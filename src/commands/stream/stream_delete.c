/* XDEL, XDELEX and XACKDEL delete entries by id. The options of XDELEX and XACKDEL determine what
 * happens to references from consumer groups. */
#include "commands/stream/stream_arguments.h"
#include "commands/stream/stream_commands.h"

enum outcome { MISSING = -1, REMOVED = 1, STILL_REFERENCED = 2 };

static struct stream_id id_at(const struct call *c, int at)
{
    struct stream_id id;
    bool is_valid = stream_id_parse(c->argv[at], 0, true, &id);
    ASSERT(is_valid); /* stream_ids_are_valid has checked the id */
    return id;
}

void stream_xdel(struct call *c)
{
    const struct value *stream;
    struct edit edit;
    int64_t removed = 0;
    if (!call_find_value(c, c->argv[1], TYPE_STREAM, &stream))
        return;
    if (stream == NULL) {
        reply_int(&c->reply, 0);
        return;
    }
    if (!stream_ids_are_valid(c, 2, c->argc - 2))
        return;
    stream_load_entries_in_advance(c, stream, NULL, 2, c->argc - 2);
    if (!call_edit_begin(c, c->argv[1], TYPE_STREAM, &edit))
        return;
    for (int i = 2; i < c->argc; i++)
        removed += stream_remove(&edit, id_at(c, i));
    call_edit_end(c, c->argv[1], &edit, removed > 0);
    if (removed > 0)
        call_notify(c, 't', "xdel", c->argv[1]);
    reply_int(&c->reply, removed);
}

/* ---- XDELEX, XACKDEL ---- */

struct removal {
    enum stream_references references;
    bool has_references;
    int first, count; /* first id argument and number of ids */
    uint64_t removed, released;
};

/* Parses the arguments "IDS numids id …" and moves *at to the last id. If they are invalid, replies
 * an error and returns false. */
static bool parse_ids(struct call *c, int *at, struct removal *removal)
{
    int64_t count;
    if (!call_parse_int_range(c, *at + 1, 1, INT64_MAX, &count,
                              "ERR Number of IDs must be a positive integer"))
        return false;
    if (count > c->argc - *at - 2) {
        call_error(c, "ERR The `numids` parameter must match the number of arguments");
        return false;
    }
    removal->first = *at + 2;
    removal->count = (int)count;
    *at += 1 + removal->count;
    return true;
}

/* Parses the arguments from `at` on: the ids, and one of KEEPREF, DELREF and ACKED, in any order.
 * If they are invalid, replies an error and returns false. */
static bool parse_removal(struct call *c, int at, struct removal *removal)
{
    *removal = (struct removal){0};
    for (; at < c->argc; at++) {
        if (call_is_word(c, at, "ids") && at + 1 < c->argc && removal->count == 0) {
            if (!parse_ids(c, &at, removal))
                return false;
        } else if (!removal->has_references &&
                   stream_references_parse(c, at, &removal->references)) {
            removal->has_references = true;
        } else {
            call_error_syntax(c);
            return false;
        }
    }
    if (removal->count == 0)
        call_error_syntax(c);
    return removal->count > 0 && stream_ids_are_valid(c, removal->first, removal->count);
}

static void reply_all_missing(struct call *c, int count)
{
    reply_array(&c->reply, (size_t)count);
    for (; count > 0; count--)
        reply_int(&c->reply, MISSING);
}

/* Deletes one entry for XDELEX. With DELREF, also removes references from consumer groups, even if
 * the entry itself was deleted before. With ACKED, an entry that does not exist is reported as
 * referenced if a group has not read up to this id yet, or if the entry is still pending; Redis 8.8
 * does the same. */
static enum outcome remove_entry(struct edit *edit, struct stream_id id, struct removal *removal)
{
    if (removal->references == STREAM_ONLY_ACKED && !stream_entry_is_acked(edit->value, id))
        return STILL_REFERENCED;
    if (removal->references == STREAM_DROP_REFERENCES)
        removal->released += stream_remove_references(edit, id);
    bool existed = stream_remove(edit, id);
    removal->removed += existed;
    return existed ? REMOVED : MISSING;
}

/* Acknowledges and deletes one entry for XACKDEL. The entry counts as removed if it was pending,
 * even if it was deleted from the stream before. */
static enum outcome acknowledge_entry(struct edit *edit, struct stream_group *group,
                                      struct stream_id id, struct removal *removal)
{
    if (!stream_pending_remove(edit, group, id))
        return MISSING;
    removal->released++;
    if (removal->references == STREAM_ONLY_ACKED && !stream_entry_is_acked(edit->value, id))
        return STILL_REFERENCED;
    (void)remove_entry(edit, id, removal);
    return REMOVED;
}

static void finish_removal(struct call *c, struct edit *edit, const struct removal *removal)
{
    call_edit_end(c, c->argv[1], edit, removal->removed + removal->released > 0);
    if (removal->removed > 0)
        call_notify(c, 't', "xdel", c->argv[1]);
}

void stream_xdelex(struct call *c)
{
    struct removal removal;
    const struct value *stream;
    struct edit edit;
    if (!parse_removal(c, 2, &removal) || !call_find_value(c, c->argv[1], TYPE_STREAM, &stream))
        return;
    if (stream == NULL) {
        reply_all_missing(c, removal.count);
        return;
    }
    stream_load_entries_in_advance(c, stream, NULL, removal.first, removal.count);
    if (!call_edit_begin(c, c->argv[1], TYPE_STREAM, &edit))
        return;
    reply_array(&c->reply, (size_t)removal.count);
    for (int i = 0; i < removal.count; i++)
        reply_int(&c->reply, remove_entry(&edit, id_at(c, removal.first + i), &removal));
    finish_removal(c, &edit, &removal);
}

void stream_xackdel(struct call *c)
{
    struct removal removal;
    const struct value *stream;
    struct edit edit;
    if (!parse_removal(c, 3, &removal) || !call_find_value(c, c->argv[1], TYPE_STREAM, &stream))
        return;
    if (stream == NULL || stream_group_find(stream, c->argv[2]) == NULL) {
        reply_all_missing(c, removal.count);
        return;
    }
    stream_load_entries_in_advance(c, stream, stream_group_find(stream, c->argv[2]), removal.first,
                                   removal.count);
    if (!call_edit_begin(c, c->argv[1], TYPE_STREAM, &edit))
        return;
    struct stream_group *group = stream_group_find(edit.value, c->argv[2]);
    reply_array(&c->reply, (size_t)removal.count);
    for (int i = 0; i < removal.count; i++)
        reply_int(&c->reply,
                  acknowledge_entry(&edit, group, id_at(c, removal.first + i), &removal));
    finish_removal(c, &edit, &removal);
}

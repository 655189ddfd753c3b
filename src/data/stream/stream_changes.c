#include "data/stream/stream_changes.h"

#include "base/codec/change_writer.h"
#include "base/util/number.h"

static void add_id(struct change_writer *changes, struct stream_id id)
{
    char text[2 * NUMBER_INTEGER_SIZE_MAX + 1];
    size_t size = number_format_u64(text, id.ms);
    text[size++] = '-';
    size += number_format_u64(text + size, id.seq);
    change_add(changes, bytes_of(text, size));
}

/* ---- entries ---- */

void stream_describe_entry(struct edit *edit, struct stream_id id, const struct bytes *pairs,
                           uint32_t pair_count)
{
    change_begin(edit->changes, "XADD");
    add_id(edit->changes, id);
    for (uint32_t i = 0; i < 2 * pair_count; i++)
        change_add(edit->changes, pairs[i]);
}

void stream_describe_deletion(struct edit *edit, struct stream_id id)
{
    change_extend(edit->changes, "XDEL");
    add_id(edit->changes, id);
}

/* The command is exact, because an approximate trim depends on the nodes of the stream. */
void stream_describe_trim(struct edit *edit, struct stream_id first_id)
{
    change_begin(edit->changes, "XTRIM");
    if (edit->value->count == 0) {
        change_add_word(edit->changes, "MAXLEN");
        change_add_int(edit->changes, 0);
        return;
    }
    change_add_word(edit->changes, "MINID");
    add_id(edit->changes, first_id);
}

void stream_describe_ids(struct edit *edit, struct stream_info info)
{
    change_begin(edit->changes, "XSETID");
    add_id(edit->changes, info.last_id);
    change_add_word(edit->changes, "ENTRIESADDED");
    change_add_int(edit->changes,
                   info.entries_added < INT64_MAX ? (int64_t)info.entries_added : INT64_MAX);
    change_add_word(edit->changes, "MAXDELETEDID");
    add_id(edit->changes, info.max_deleted_id);
}

/* ---- groups ---- */

void stream_describe_membership(struct edit *edit, const char *subcommand,
                                const struct stream_group *group,
                                const struct stream_consumer *consumer)
{
    change_begin_subcommand(edit->changes, "XGROUP", subcommand);
    change_add_name(edit->changes, buf_bytes(&group->name));
    if (consumer != NULL)
        change_add_name(edit->changes, buf_bytes(&consumer->name));
}

void stream_describe_group(struct edit *edit, const char *subcommand,
                           const struct stream_group *group)
{
    stream_describe_membership(edit, subcommand, group, NULL);
    add_id(edit->changes, group->last_id);
    if (edit->object == NULL)
        change_add_word(edit->changes, "MKSTREAM");
    change_add_word(edit->changes, "ENTRIESREAD");
    change_add_int(edit->changes, group->entries_read);
}

void stream_describe_pending(struct edit *edit, const struct stream_group *group,
                             const struct stream_consumer *consumer,
                             const struct stream_pending *pending)
{
    struct change_writer *changes = edit->changes;
    change_begin(changes, "XCLAIM");
    change_add_name(changes, buf_bytes(&group->name));
    change_add_name(changes, consumer == NULL ? bytes_of(NULL, 0) : buf_bytes(&consumer->name));
    change_add_int(changes, 0);
    add_id(changes, pending->id);
    change_add_word(changes, "TIME");
    change_add_int(changes, pending->delivered_ms);
    change_add_word(changes, "RETRYCOUNT");
    change_add_int(changes, (int64_t)pending->times);
    change_add_word(changes, "FORCE");
    change_add_word(changes, "JUSTID");
}

void stream_describe_acknowledgement(struct edit *edit, const struct stream_group *group,
                                     struct stream_id id)
{
    change_begin(edit->changes, "XACK");
    change_add_name(edit->changes, buf_bytes(&group->name));
    add_id(edit->changes, id);
}

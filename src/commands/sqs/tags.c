#include "commands/sqs/tags.h"

#include "commands/sqs/queue_commands.h"

enum { TAGS_MAX = 50, KEY_LENGTH_MAX = 128, VALUE_LENGTH_MAX = 256 };

_Static_assert(4 * KEY_LENGTH_MAX <= QUEUE_SETTING_NAME_MAX, "a character has up to 4 bytes");

#define INVALID_KEY "Tag keys must be between 1 and 128 characters in length."

/* Returns whether the text is valid UTF-8, and has at most this many characters. */
static bool is_text_up_to(struct bytes text, size_t length_max)
{
    size_t length = 0;
    for (size_t i = 0; i < text.size && length <= length_max; i++)
        length += (text.data[i] & 0xc0) != 0x80;
    return length <= length_max && sqs_is_xml_text(text);
}

static bool is_valid_key(struct bytes key)
{
    return key.size > 0 && is_text_up_to(key, KEY_LENGTH_MAX);
}

static bool check_tag(struct call *c, struct bytes key, struct bytes value)
{
    const struct bytes reserved = BYTES_LITERAL("aws:");
    if (!is_valid_key(key))
        sqs_error(c, SQS_INVALID_VALUE, INVALID_KEY);
    else if (key.size >= reserved.size &&
             bytes_equal_nocase(bytes_of(key.data, reserved.size), reserved))
        sqs_error(c, SQS_INVALID_VALUE, "Tag keys must not begin with aws:.");
    else if (!is_text_up_to(value, VALUE_LENGTH_MAX))
        sqs_error(c, SQS_INVALID_VALUE,
                  "Tag values must be between 0 and 256 characters in length.");
    return !c->has_failed;
}

bool sqs_check_tags(struct call *c, const struct value *queue, const struct sqs_members *members,
                    int member)
{
    uint64_t count = queue == NULL ? 0 : queue_count_settings(queue, QUEUE_TAG);
    const struct bytes *tag;
    struct bytes old;
    for (int cursor = 0; (tag = sqs_next_values(members, member, &cursor)) != NULL;) {
        if (!check_tag(c, tag[0], tag[1]))
            return false;
        count += queue == NULL || !queue_get_setting(queue, QUEUE_TAG, tag[0], &old);
        if (count > TAGS_MAX || members->counts[member] > TAGS_MAX) {
            sqs_error(c, SQS_INVALID_VALUE, "Too many tags added for queue %.*s.",
                      SQS_SHOW(c->argv[SQS_QUEUE_AT]));
            return false;
        }
    }
    return true;
}

bool sqs_store_tags(struct call *c, const struct sqs_members *members, int member)
{
    const struct bytes *tag;
    struct edit edit;
    if (!call_edit_begin(c, c->argv[SQS_QUEUE_AT], TYPE_QUEUE, &edit))
        return false;
    for (int cursor = 0; (tag = sqs_next_values(members, member, &cursor)) != NULL;)
        queue_put_setting(&edit, QUEUE_TAG, tag[0], tag[1]);
    call_edit_end(c, c->argv[SQS_QUEUE_AT], &edit, members->counts[member] > 0);
    return true;
}

bool sqs_has_tags(const struct value *queue, const struct sqs_members *members, int member)
{
    const struct bytes *tag;
    struct bytes value;
    for (int cursor = 0; (tag = sqs_next_values(members, member, &cursor)) != NULL;) {
        if (!is_valid_key(tag[0]) || !queue_get_setting(queue, QUEUE_TAG, tag[0], &value) ||
            !bytes_equal(value, tag[1]))
            return false;
    }
    return true;
}

void sqs_tag_queue(struct call *c)
{
    static const struct sqs_member table[] = {{"Tags", SQS_MAP}, {0}};
    struct sqs_members members;
    const struct value *queue = sqs_begin_action(c, table, &members);
    if (queue != NULL && sqs_check_present(c, &members, 0) &&
        sqs_check_tags(c, queue, &members, 0) && sqs_store_tags(c, &members, 0))
        reply_map(&c->reply, 0);
}

void sqs_untag_queue(struct call *c)
{
    static const struct sqs_member table[] = {{"TagKeys", SQS_LIST}, {0}};
    struct sqs_members members;
    const struct bytes *key;
    if (sqs_begin_action(c, table, &members) == NULL)
        return;
    bool is_valid = members.counts[0] > 0, has_changed = false;
    for (int cursor = 0; (key = sqs_next_values(&members, 0, &cursor)) != NULL;)
        is_valid &= is_valid_key(*key);
    if (!is_valid) {
        sqs_error(c, SQS_INVALID_VALUE, INVALID_KEY);
        return;
    }
    struct edit edit;
    if (!call_edit_begin(c, c->argv[SQS_QUEUE_AT], TYPE_QUEUE, &edit))
        return;
    for (int cursor = 0; (key = sqs_next_values(&members, 0, &cursor)) != NULL;)
        has_changed |= queue_delete_setting(&edit, QUEUE_TAG, *key);
    call_edit_end(c, c->argv[SQS_QUEUE_AT], &edit, has_changed);
    reply_map(&c->reply, 0);
}

void sqs_list_queue_tags(struct call *c)
{
    static const struct sqs_member table[] = {{0}};
    struct sqs_members members;
    const struct value *queue = sqs_begin_action(c, table, &members);
    if (queue == NULL)
        return;
    uint64_t count = queue_count_settings(queue, QUEUE_TAG);
    reply_map(&c->reply, count > 0);
    if (count == 0)
        return;
    reply_bulk_string(&c->reply, "Tags");
    size_t map_at = reply_defer(&c->reply), index = 0;
    struct bytes key, value;
    for (; index < count && queue_setting_at(queue, QUEUE_TAG, index, &key, &value); index++) {
        reply_bulk(&c->reply, key);
        reply_bulk(&c->reply, value);
    }
    reply_defer_map(&c->reply, map_at, index);
}

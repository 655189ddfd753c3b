#include "base/codec/slot_rules.h"

#include "base/util/number.h"

bool slot_rules_have_same_groups(const struct slot_rules *a, const struct slot_rules *b)
{
    return memcmp(a->groups, b->groups, sizeof(a->groups)) == 0;
}

/* Removes the first word from *rest. The word is empty at the end of the text. */
static struct bytes take_word(struct bytes *rest)
{
    size_t from = 0;
    while (from < rest->size && rest->data[from] == ' ')
        from++;
    size_t end = from;
    while (end < rest->size && rest->data[end] != ' ')
        end++;
    if (end == from)
        return (struct bytes){0};
    struct bytes word = bytes_of(rest->data + from, end - from);
    *rest = bytes_of(rest->data + end, rest->size - end);
    return word;
}

static bool is_valid_prefix(struct bytes prefix)
{
    for (size_t i = 0; i < prefix.size; i++) {
        uint8_t byte = prefix.data[i];
        if (byte <= ' ' || byte > '~' || byte == '{' || byte == '}')
            return false;
    }
    return prefix.size <= KEY_GROUP_PREFIX_MAX;
}

static int compare_groups(const struct key_group *a, const struct key_group *b)
{
    return a->prefix_size != b->prefix_size ? b->prefix_size - a->prefix_size
                                            : memcmp(a->prefix, b->prefix, a->prefix_size);
}

static void add_to_filter(struct slot_rules *rules, struct bytes prefix)
{
    if (prefix.size < 2) { /* Any second byte may follow. */
        memset(rules->filter, 0xff, sizeof(rules->filter));
        return;
    }
    uint8_t bit = slot_rules_filter_bit(prefix);
    rules->filter[bit / 8] |= (uint8_t)(1 << bit % 8);
}

static const char *insert_group(struct slot_rules *rules, const struct key_group *group)
{
    size_t at = 0, count = rules->group_count;
    while (at < count && compare_groups(&rules->groups[at], group) < 0)
        at++;
    if (at < count && compare_groups(&rules->groups[at], group) == 0)
        return "a prefix occurs twice";
    if (count == KEY_GROUPS_MAX)
        return "there may be at most 8 groups";
    memmove(&rules->groups[at + 1], &rules->groups[at], (count - at) * sizeof(*group));
    rules->groups[at] = *group;
    rules->group_count++;
    add_to_filter(rules, bytes_of(group->prefix, group->prefix_size));
    return NULL;
}

const char *slot_rules_add_groups(struct slot_rules *rules, struct bytes text)
{
    for (struct bytes prefix; (prefix = take_word(&text)).size > 0;) {
        uint64_t count;
        if (!is_valid_prefix(prefix))
            return "a prefix has at most 62 printable characters of ASCII, and no braces";
        if (!number_parse_u64(take_word(&text), &count) || count > KEY_GROUP_WORDS_MAX)
            return "each prefix needs a number of words from 0 to 16, such as: bull: 2";
        struct key_group group = {.prefix_size = (uint8_t)prefix.size,
                                  .word_count = (uint8_t)count};
        memcpy(group.prefix, prefix.data, prefix.size);
        const char *reason = insert_group(rules, &group);
        if (reason != NULL)
            return reason;
    }
    return NULL;
}

void slot_rules_append_groups(struct buf *out, const struct slot_rules *rules)
{
    for (size_t i = 0; i < rules->group_count; i++) {
        const struct key_group *group = &rules->groups[i];
        buf_printf(out, "%s%.*s %u", i == 0 ? "" : " ", group->prefix_size,
                   (const char *)group->prefix, group->word_count);
    }
}

void slot_rules_append(struct buf *out, const struct slot_rules *rules)
{
    buf_printf(out, "%d%s", rules->spreads_services, rules->group_count > 0 ? " " : "");
    slot_rules_append_groups(out, rules);
}

bool slot_rules_decode(struct bytes text, struct slot_rules *out)
{
    struct bytes flag = take_word(&text);
    *out = (struct slot_rules){.spreads_services = bytes_equal(flag, BYTES_LITERAL("1"))};
    return (out->spreads_services || bytes_equal(flag, BYTES_LITERAL("0"))) &&
           slot_rules_add_groups(out, text) == NULL;
}

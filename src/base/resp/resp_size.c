#include "base/resp/resp_size.h"

#include "base/util/number.h"

/* The first line of a reply: its type, and for most types a number. */
struct head {
    uint8_t kind;
    size_t size; /* with the line end */
    int64_t number;
};

bool resp_take_line(struct bytes *rest, struct bytes *line)
{
    const uint8_t *end = rest->size == 0 ? NULL : memchr(rest->data, '\r', rest->size);
    if (end == NULL || end == rest->data)
        return false;
    *line = bytes_of(rest->data, (size_t)(end - rest->data));
    if (rest->size < line->size + 2 || end[1] != '\n')
        return false;
    *rest = bytes_of(end + 2, rest->size - line->size - 2);
    return true;
}

static bool read_head(struct bytes bytes, struct head *out)
{
    struct bytes line;
    if (!resp_take_line(&bytes, &line))
        return false;
    *out = (struct head){.kind = line.data[0], .size = line.size + 2};
    /* A line such as "+OK" has no number. */
    if (!number_parse_i64(bytes_of(line.data + 1, line.size - 1), &out->number))
        out->number = 0;
    return true;
}

/* Returns how many replies follow the head as its elements. */
static uint64_t count_elements(const struct head *head)
{
    uint64_t count = head->number < 0 ? 0 : (uint64_t)head->number;
    switch (head->kind) {
    case '*':
    case '~':
    case '>':
        return count;
    case '%':
        return 2 * count;
    case '|': /* attributes, which another reply follows */
        return 2 * count + 1;
    default:
        return 0;
    }
}

/* Returns the size of the content after the head, for a bulk string or verbatim string. */
static uint64_t content_size(const struct head *head)
{
    bool has_content = head->kind == '$' || head->kind == '=' || head->kind == '!';
    return has_content && head->number >= 0 ? (uint64_t)head->number + 2 : 0;
}

size_t resp_reply_size(struct bytes bytes)
{
    size_t at = 0;
    for (uint64_t missing = 1; missing > 0; missing--) {
        struct head head;
        if (!read_head(bytes_of(bytes.data + at, bytes.size - at), &head))
            return 0;
        at += head.size;
        if (content_size(&head) > bytes.size - at || count_elements(&head) > bytes.size)
            return 0;
        at += (size_t)content_size(&head);
        missing += count_elements(&head);
    }
    return at;
}

size_t resp_array_head_size(struct bytes bytes, size_t *count)
{
    struct head head;
    if (!read_head(bytes, &head) || head.kind != '*' || head.number < 0)
        return 0;
    *count = (size_t)head.number;
    return head.size;
}

#include "commands/acl/file.h"

#include <ctype.h>

static struct bytes trim_spaces(struct bytes text)
{
    while (text.size > 0 && isspace(text.data[text.size - 1]))
        text.size--;
    while (text.size > 0 && isspace(text.data[0]))
        text = bytes_of(text.data + 1, text.size - 1);
    return text;
}

/* ACL SAVE begins the rules with "on" or "off". Other lines may be aligned with spaces. */
static bool has_empty_name(struct bytes line)
{
    return bytes_start_with(line, BYTES_LITERAL(" on ")) ||
           bytes_start_with(line, BYTES_LITERAL(" off "));
}

bool acl_next_line(struct bytes *rest, struct bytes *line, int *number)
{
    while (rest->size > 0) {
        *line = trim_spaces(bytes_take_until(rest, '\n'));
        ++*number;
        if (line->size == 0 || line->data[0] == '#')
            continue;
        if (!bytes_start_with(*line, BYTES_LITERAL("user ")))
            return true;
        *line = bytes_of(line->data + 5, line->size - 5);
        if (!has_empty_name(*line))
            *line = trim_spaces(*line);
        return true;
    }
    return false;
}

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

bool acl_next_line(struct bytes *rest, struct bytes *line, int *number)
{
    while (rest->size > 0) {
        *line = trim_spaces(bytes_take_until(rest, '\n'));
        ++*number;
        if (line->size == 0 || line->data[0] == '#')
            continue;
        if (bytes_start_with(*line, BYTES_LITERAL("user ")))
            *line = trim_spaces(bytes_of(line->data + 5, line->size - 5));
        return true;
    }
    return false;
}

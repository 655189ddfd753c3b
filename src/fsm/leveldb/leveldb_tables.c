#include "fsm/leveldb/leveldb_tables.h"

#include <stdlib.h>
#include <string.h>

#include "base/codec/hex.h"

/* Returns the byte that \xNN at the start of the text stands for, or -1. */
static int read_escape(const char *text)
{
    int high = text[0] == '\\' && text[1] == 'x' ? hex_digit_value((uint8_t)text[2]) : -1;
    int low = high < 0 ? -1 : hex_digit_value((uint8_t)text[3]);
    return low < 0 ? -1 : high * 16 + low;
}

bool leveldb_tables_next(const char **text, struct buf *key)
{
    const char *at = strstr(*text, "['");
    const char *end = at == NULL ? NULL : strstr(at + 2, "' @ ");
    if (end == NULL)
        return false;
    buf_clear(key);
    for (at += 2; at < end;) {
        int escaped = read_escape(at);
        buf_append_u8(key, escaped < 0 ? (uint8_t)*at : (uint8_t)escaped);
        at += escaped < 0 ? 1 : 4;
    }
    *text = end + strcspn(end, "\n");
    return true;
}

uint64_t leveldb_tables_level_size(const char *stats, unsigned level)
{
    for (const char *line = strchr(stats, '\n'); line != NULL; line = strchr(line + 1, '\n')) {
        char *end;
        if (strtoull(line, &end, 10) != level || end == line)
            continue;
        (void)strtoull(end, &end, 10);
        return (uint64_t)strtoull(end, NULL, 10) << 20;
    }
    return 0;
}

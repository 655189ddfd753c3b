/* APPEND, STRLEN, GETRANGE, SETRANGE: parts of strings. */
#include "commands/string/string_commands.h"

#include "commands/core/call.h"
#include "commands/string/string_parts.h"

void string_strlen(struct call *c)
{
    struct object *object;
    if (call_find_string(c, c->argv[1], &object))
        reply_int(&c->reply, (int64_t)string_size(object));
}

/* Converts the arguments of GETRANGE to a range of bytes [*from, *to). The argument `end` is
 * included, and negative indexes count from the end of the string. An index before the beginning
 * means the first byte. As in Redis, this is also true for `end`, so GETRANGE k 0 -100 returns one
 * byte. Returns false if the range is empty. */
static bool resolve_range(int64_t size, int64_t start, int64_t end, size_t *from, size_t *to)
{
    if (start < 0 && end < 0 && start > end)
        return false;
    if (start < 0)
        start = start < -size ? 0 : size + start;
    if (end < 0)
        end = end < -size ? 0 : size + end;
    if (end >= size)
        end = size - 1;
    *from = (size_t)start;
    *to = (size_t)(end + 1);
    return start <= end;
}

void string_getrange(struct call *c)
{
    int64_t start, end;
    struct object *object;
    if (!call_parse_int(c, 2, &start) || !call_parse_int(c, 3, &end))
        return;
    if (!call_find_string(c, c->argv[1], &object))
        return;
    size_t from, to;
    if (resolve_range((int64_t)string_size(object), start, end, &from, &to))
        string_reply_part(c, object, from, to);
    else
        reply_bulk(&c->reply, bytes_of(NULL, 0));
}

/* Checks the size that the change needs in the log entry. For a long string, the log entry contains
 * the written bytes, the rest of the first and the last chunk that they touch, and the chunk in
 * which the old value ended. Chunks of zeros in a gap are not logged. For a short string, the entry
 * contains the whole value. */
bool string_check_part_size(struct call *c, uint64_t old_size, uint64_t new_size, size_t written)
{
    ASSERT(written <= new_size);
    enum { ENDS_SIZE = 3 * STRING_CHUNK_SIZE };
    if (!call_check_string_size(c, new_size))
        return false;
    size_t ends = new_size < ENDS_SIZE ? (size_t)new_size : ENDS_SIZE;
    uint64_t gap = new_size > old_size + written ? new_size - old_size - written : 0;
    return call_check_entry_size(c, c->argv[1].size + written + ends) &&
           call_check_gap_size(c, gap);
}

void string_append(struct call *c)
{
    struct bytes key = c->argv[1], more = c->argv[2];
    struct object *object;
    if (!call_find_string(c, key, &object))
        return;
    bool exists = object != NULL;
    uint64_t old_size = string_size(object), new_size = old_size + more.size;
    if (!string_check_part_size(c, old_size, new_size, more.size))
        return;
    if (exists)
        call_write_string(c, key, (size_t)old_size, more);
    else
        call_set_string(c, key, more, CALL_NO_EXPIRE);
    call_notify(c, '$', "append", key);
    reply_int(&c->reply, (int64_t)new_size);
}

void string_setrange(struct call *c)
{
    struct bytes key = c->argv[1], part = c->argv[3];
    int64_t offset;
    struct object *object;
    if (!call_parse_int(c, 2, &offset))
        return;
    if (offset < 0) {
        call_error(c, "ERR offset is out of range");
        return;
    }
    if (!call_find_string(c, key, &object))
        return;
    uint64_t old_size = string_size(object), end = (uint64_t)offset + part.size;
    uint64_t new_size = end > old_size ? end : old_size;
    if (part.size == 0) {
        reply_int(&c->reply, (int64_t)old_size);
        return;
    }
    bool exists = object != NULL;
    if (!string_check_part_size(c, old_size, new_size, part.size))
        return;
    if (!exists)
        call_set_string(c, key, bytes_of(NULL, 0), CALL_NO_EXPIRE);
    call_write_string(c, key, (size_t)offset, part);
    call_notify(c, '$', "setrange", key);
    reply_int(&c->reply, (int64_t)new_size);
}

#include "commands/string/string_parts.h"

#include "data/paged/chunks.h"

static struct bytes read_piece(const struct object *string, size_t from, size_t to,
                               bool is_transient, char *scratch)
{
    ASSERT(from < to && to <= string_size(string));
    if (string->state == OBJECT_LOADED)
        return bytes_of(string_value(string, scratch).data + from, to - from);
    return chunks_read(string_raw_pages(object_tail_pointer(string)), from, to, is_transient);
}

struct bytes string_scan_part(const struct object *string, size_t from, size_t to, char *scratch)
{
    return read_piece(string, from, to, true, scratch);
}

void string_copy_part(const struct object *string, size_t from, size_t size, uint8_t *out)
{
    char scratch[STRING_INT_TEXT_MAX];
    size_t end = string_size(string), to = from + size < end ? from + size : end, at = from;
    for (struct bytes piece; at < to; at += piece.size) {
        piece = read_piece(string, at, to, false, scratch);
        if (piece.size == 0)
            break;
        memcpy(out + (at - from), piece.data, piece.size);
    }
    memset(out + (at - from), 0, size - (at - from));
}

/* All pages are pinned before the reply is allocated, so their limit also limits the reply. */
void string_reply_part(struct call *c, const struct object *string, size_t from, size_t to)
{
    char scratch[STRING_INT_TEXT_MAX];
    struct bytes piece = read_piece(string, from, to, false, scratch);
    if (piece.size == to - from) {
        reply_bulk(&c->reply, piece);
        return;
    }
    for (size_t at = from + piece.size; at < to && piece.size > 0; at += piece.size)
        piece = read_piece(string, at, to, false, scratch);
    if (piece.size > 0)
        string_copy_part(string, from, to - from, reply_reserve_bulk(&c->reply, to - from));
}

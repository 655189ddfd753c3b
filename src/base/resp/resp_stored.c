#include "base/resp/resp_stored.h"

#include "base/util/number.h"
#include "base/resp/resp_size.h"

/* Reads the number of a head. */
static bool parse_count(struct bytes line, size_t *count)
{
    int64_t value;
    if (!number_parse_i64(bytes_of(line.data + 1, line.size - 1), &value) || value < 0 ||
        value > INT32_MAX)
        return false;
    *count = (size_t)value;
    return true;
}

/* Translates a text whose size is in its head: a bulk string, or a verbatim string, whose text
 * begins with its format and a colon. */
static bool convert_text(struct reply *out, struct bytes line, struct bytes *rest)
{
    size_t size, skipped = line.data[0] == '=' ? 4 : 0;
    if (!parse_count(line, &size) || size < skipped || rest->size < 2 || size > rest->size - 2)
        return false;
    struct bytes text = bytes_of(rest->data + skipped, size - skipped);
    if (skipped == 0 || out->protocol == 2) {
        reply_bulk(out, text);
    } else {
        reply_append(out, line);
        reply_append(out, BYTES_LITERAL("\r\n"));
        reply_append(out, bytes_of(rest->data, size + 2));
    }
    *rest = bytes_of(rest->data + size + 2, rest->size - size - 2);
    return true;
}

/* Translates the head of a collection, or the begin of a pair or row. */
static bool convert_head(struct reply *out, struct bytes line)
{
    size_t count;
    if (!parse_count(line, &count))
        return false;
    switch (line.data[0]) {
    case '*':
        reply_array(out, count);
        return true;
    case '%':
        reply_map(out, count);
        return true;
    case '~':
        reply_set(out, count);
        return true;
    case '>':
        reply_push(out, count);
        return true;
    case 'P':
        reply_pairs(out, count);
        return true;
    case 'p':
        reply_begin_pair(out);
        return true;
    case 'T':
        if (out->protocol == 2)
            reply_array(out, count);
        else
            reply_map(out, count);
        return true;
    case 't':
        reply_begin_row(out);
        return true;
    default:
        return false;
    }
}

/* HELLO 2 inside of a transaction makes the following replies RESP2, whose types are valid in the
 * stored form, too. Only null has another form there. */
static bool convert_null_of_resp2(struct reply *out, struct bytes line)
{
    if (bytes_equal(line, BYTES_LITERAL("$-1")))
        reply_null(out);
    else if (bytes_equal(line, BYTES_LITERAL("*-1")))
        reply_null_array(out);
    else
        return false;
    return true;
}

static bool convert_line(struct reply *out, struct bytes line, struct bytes *rest)
{
    struct bytes text = bytes_of(line.data + 1, line.size - 1);
    if (convert_null_of_resp2(out, line))
        return true;
    switch (line.data[0]) {
    case '$':
    case '=':
        return convert_text(out, line, rest);
    case '+':
    case '-':
    case ':':
        reply_append(out, line);
        reply_append(out, BYTES_LITERAL("\r\n"));
        return true;
    case '_':
        reply_null(out);
        return true;
    case 'N':
        reply_null_array(out);
        return true;
    case '#':
        reply_bool(out, bytes_equal(text, BYTES_LITERAL("t")));
        return true;
    case ',':
        reply_double_text(out, text);
        return true;
    case '(':
        reply_big_number(out, text);
        return true;
    default:
        return convert_head(out, line);
    }
}

bool resp_convert(struct reply *out, struct bytes stored)
{
    ASSERT(out->protocol == 2 || out->protocol == 3);
    size_t begin = out->out->size;
    struct bytes line;
    if (stored.size == 0)
        return false;
    while (stored.size > 0) {
        if (resp_take_line(&stored, &line) && convert_line(out, line, &stored))
            continue;
        out->out->size = begin;
        return false;
    }
    return true;
}

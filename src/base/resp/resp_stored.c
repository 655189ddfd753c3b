#include "base/resp/resp_stored.h"

#include "base/resp/resp_reader.h"

/* `stored` is the item as it is stored. HELLO 2 inside of a transaction makes the following replies
 * RESP2, whose types are valid in the stored form, too. */
static bool convert_item(struct reply *out, const struct resp_item *item, struct bytes stored)
{
    size_t count = (size_t)item->number;
    switch (item->type) {
    case RESP_STATUS:
    case RESP_ERROR:
    case RESP_INTEGER:
    case RESP_BULK:
        reply_append(out, stored);
        break;
    case RESP_VERBATIM:
        if (out->protocol == 2)
            reply_bulk(out, bytes_skip(item->text, RESP_FORMAT_SIZE));
        else
            reply_append(out, stored);
        break;
    case RESP_DOUBLE:
        reply_double_text(out, item->text);
        break;
    case RESP_BIG_NUMBER:
        reply_big_number(out, item->text);
        break;
    case RESP_BOOL:
        reply_bool(out, item->number != 0);
        break;
    case RESP_NULL:
        reply_null(out);
        break;
    case RESP_NULL_ARRAY:
        reply_null_array(out);
        break;
    case RESP_ARRAY:
        reply_array(out, count);
        break;
    case RESP_SET:
        reply_set(out, count);
        break;
    case RESP_PUSH:
        reply_push(out, count);
        break;
    case RESP_MAP:
        reply_map(out, count);
        break;
    case RESP_PAIRS:
        reply_pairs(out, count);
        break;
    case RESP_PAIR:
        reply_begin_pair(out);
        break;
    case RESP_TABLE:
        if (out->protocol == 2)
            reply_array(out, count);
        else
            reply_map(out, count);
        break;
    case RESP_ROW:
        reply_begin_row(out);
        break;
    case RESP_ATTRIBUTES:
    case RESP_FORMS:
        return false;
    }
    return true;
}

static bool convert_next_item(struct reply *out, struct bytes *rest)
{
    struct bytes before = *rest;
    struct resp_item item;
    return resp_read(rest, &item) &&
           convert_item(out, &item, bytes_of(before.data, before.size - rest->size));
}

static bool is_valid_form(struct bytes form)
{
    struct resp_item item;
    do {
        if (!resp_read(&form, &item) || item.type == RESP_ATTRIBUTES || item.type == RESP_FORMS)
            return false;
    } while (form.size > 0);
    return true;
}

/* Converts the one of the next two replies that is meant for the protocol, and checks the other. */
static bool convert_form(struct reply *out, struct bytes *rest)
{
    struct bytes first = resp_read_reply(rest), second = resp_read_reply(rest);
    struct bytes form = out->protocol == 2 ? first : second;
    bool is_valid = is_valid_form(first) && is_valid_form(second);
    while (is_valid && form.size > 0)
        is_valid = convert_next_item(out, &form);
    return is_valid;
}

bool resp_convert(struct reply *out, struct bytes stored)
{
    ASSERT(out->protocol == 2 || out->protocol == 3);
    size_t begin = out->out->size, count;
    do {
        if (resp_read_head(&stored, RESP_FORMS, &count) ? count != 2 || !convert_form(out, &stored)
                                                        : !convert_next_item(out, &stored)) {
            out->out->size = begin;
            return false;
        }
    } while (stored.size > 0);
    return true;
}

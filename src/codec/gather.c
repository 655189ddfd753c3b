#include "codec/gather.h"

#include "base/number.h"
#include "codec/resp_size.h"

static void add_number(struct gather *gather, struct bytes reply)
{
    int64_t number;
    /* The line ends with CR and LF. */
    if (reply.size > 3 && number_parse_i64(bytes_of(reply.data + 1, reply.size - 3), &number))
        gather->sum += number;
}

static void add_elements(struct gather *gather, struct bytes reply)
{
    size_t count = 0, head = resp_array_head_size(reply, &count);
    gather->element_count += count;
    buf_append(&gather->elements, bytes_of(reply.data + head, reply.size - head));
}

static bool is_null(struct bytes reply)
{
    return reply.data[0] == '_' || (reply.size > 1 && reply.data[0] == '$' && reply.data[1] == '-');
}

bool gather_add(struct gather *gather, struct bytes reply)
{
    if (reply.size == 0)
        return false;
    gather->kind = reply.data[0];
    if (gather->kind == ':') {
        add_number(gather, reply);
        return false;
    }
    if (gather->kind == '*') {
        add_elements(gather, reply);
        return false;
    }
    buf_clear(&gather->last);
    buf_append(&gather->last, reply);
    return gather->kind == '-' || (gather->kind == '$' && !is_null(reply));
}

void gather_finish(struct gather *gather, struct reply *reply)
{
    if (gather->kind == ':') {
        reply_int(reply, gather->sum);
    } else if (gather->kind == '*') {
        reply_array(reply, gather->element_count);
        reply_append(reply, buf_bytes(&gather->elements));
    } else {
        reply_append(reply, buf_bytes(&gather->last));
    }
    buf_free(&gather->elements);
    buf_free(&gather->last);
    *gather = (struct gather){0};
}

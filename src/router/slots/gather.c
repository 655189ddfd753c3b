#include "router/slots/gather.h"

#include "base/util/number.h"
#include "base/resp/resp_size.h"
#include "base/codec/slot.h"
#include "router/slots/slot_map.h"

/* The text of a digest has hexadecimal numbers of this many digits; the last one is shorter. Each
 * number is a sum over the keys, which wraps around (exec/commands/debug_digest.h). */
enum { DIGEST_LANE_DIGITS = 16 };

static const char HEX_DIGITS[] = "0123456789abcdef";

uint32_t gather_plan_shard(struct gather_plan plan, uint32_t position)
{
    ASSERT(position < plan.count && plan.count <= plan.shard_count);
    return (plan.first + position) % plan.shard_count;
}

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

static void set_last_reply(struct gather *gather, struct bytes reply)
{
    gather->kind = reply.data[0];
    buf_clear(&gather->last);
    buf_append(&gather->last, reply);
}

static bool is_null(struct bytes reply)
{
    return reply.data[0] == '_' || (reply.size > 1 && reply.data[0] == '$' && reply.data[1] == '-');
}

static bool add_by_type(struct gather *gather, struct bytes reply)
{
    gather->kind = reply.data[0];
    if (gather->kind == ':')
        add_number(gather, reply);
    else if (gather->kind == '*')
        add_elements(gather, reply);
    else
        set_last_reply(gather, reply);
    return gather->kind == '$' && !is_null(reply);
}

/* The upper 16 bits of a cursor are the slot at which the scan continues. A later shard whose keys
 * would exceed keys_wanted is left to the next call, because the cursor is still at its start. */
static bool add_cursor_and_keys(struct gather *gather, uint32_t shard, struct bytes reply)
{
    struct bytes head, size, text;
    uint64_t cursor;
    size_t count = 0;
    if (!resp_take_line(&reply, &head) || !resp_take_line(&reply, &size) ||
        !resp_take_line(&reply, &text) || !number_parse_u64(text, &cursor) ||
        cursor >> 48 >= SLOT_COUNT || resp_array_head_size(reply, &count) == 0) {
        set_last_reply(gather, BYTES_LITERAL("-ERR The leader of a shard has sent no cursor\r\n"));
        return true;
    }
    if (gather->element_count > 0 && gather->element_count + count > gather->plan.keys_wanted)
        return true;
    gather->kind = '*';
    gather->cursor = cursor;
    add_elements(gather, reply);
    return gather->element_count >= gather->plan.keys_wanted ||
           slot_map_shard_of_slot(gather->plan.slot_map, (uint16_t)(cursor >> 48)) <= shard;
}

static unsigned value_of_digit(uint8_t digit)
{
    return (digit <= '9' ? digit : digit + 9U) & 15;
}

static void add_digest(uint8_t *sum, struct bytes digest)
{
    unsigned carry = 0;
    for (size_t at = digest.size; at-- > 0;) {
        unsigned value = value_of_digit(sum[at]) + value_of_digit(digest.data[at]) + carry;
        sum[at] = (uint8_t)HEX_DIGITS[value % 16];
        carry = at % DIGEST_LANE_DIGITS == 0 ? 0 : value / 16;
    }
}

/* The replies of all shards have the same layout, in which each digest is a simple string. */
static void add_digests(struct gather *gather, struct bytes reply)
{
    struct bytes rest = reply, line;
    if (gather->last.size != reply.size) {
        set_last_reply(gather, reply);
        return;
    }
    while (resp_take_line(&rest, &line)) {
        if (line.data[0] == '+')
            add_digest(gather->last.data + (line.data - reply.data) + 1,
                       bytes_of(line.data + 1, line.size - 1));
    }
}

static bool is_lower_number(struct bytes line, struct bytes other)
{
    int64_t a, b;
    return line.size > 1 && other.size > 1 && line.data[0] == ':' &&
           number_parse_i64(bytes_of(line.data + 1, line.size - 1), &a) &&
           number_parse_i64(bytes_of(other.data + 1, other.size - 1), &b) && a < b;
}

/* The replies of all shards have the same lines, apart from their numbers. */
static void add_minima(struct gather *gather, struct bytes reply)
{
    struct buf earlier = gather->last;
    struct bytes rest = buf_bytes(&earlier), line, old;
    gather->last = (struct buf){0};
    while (resp_take_line(&reply, &line)) {
        bool keeps_old = resp_take_line(&rest, &old) && is_lower_number(old, line);
        buf_append(&gather->last, keeps_old ? old : line);
        buf_append(&gather->last, BYTES_LITERAL("\r\n"));
    }
    buf_free(&earlier);
}

bool gather_add(struct gather *gather, uint32_t shard, struct bytes reply)
{
    bool is_last = shard == gather_plan_shard(gather->plan, gather->plan.count - 1);
    if (reply.size == 0)
        return is_last;
    if (reply.data[0] == '-') {
        set_last_reply(gather, reply);
        return true;
    }
    switch (gather->plan.rule) {
    case GATHER_BY_TYPE:
        return add_by_type(gather, reply) || is_last;
    case GATHER_CURSORS:
        return add_cursor_and_keys(gather, shard, reply) || is_last;
    case GATHER_DIGESTS:
        add_digests(gather, reply);
        return is_last;
    case GATHER_MINIMA:
        add_minima(gather, reply);
        return is_last;
    }
    UNREACHABLE();
}

static void reply_elements(const struct gather *gather, struct reply *reply)
{
    char text[NUMBER_INTEGER_SIZE_MAX];
    if (gather->plan.rule == GATHER_CURSORS) {
        reply_array(reply, 2);
        reply_bulk(reply, bytes_of(text, number_format_u64(text, gather->cursor)));
    }
    reply_array(reply, gather->element_count);
    reply_append(reply, buf_bytes(&gather->elements));
}

void gather_finish(struct gather *gather, struct reply *reply)
{
    if (gather->kind == ':')
        reply_int(reply, gather->sum);
    else if (gather->kind == '*' && gather->plan.rule != GATHER_DIGESTS)
        reply_elements(gather, reply);
    else
        reply_append(reply, buf_bytes(&gather->last));
    gather_free(gather);
}

void gather_free(struct gather *gather)
{
    buf_free(&gather->elements);
    buf_free(&gather->last);
    *gather = (struct gather){0};
}

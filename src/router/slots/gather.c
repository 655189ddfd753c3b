#include "router/slots/gather.h"

#include "base/codec/hex.h"
#include "base/codec/slot.h"
#include "base/util/number.h"

/* The text of a digest has hexadecimal numbers of this many digits; the last one is shorter. Each
 * number is a sum over the keys, which wraps around (exec/commands/debug_digest.h). */
enum { DIGEST_LANE_DIGITS = 16 };

uint32_t gather_plan_next(struct gather_plan plan, uint32_t shard)
{
    ASSERT(plan.count > 0 && plan.count <= plan.shard_count);
    if (plan.rule == GATHER_CURSORS)
        return slot_map_next_shard(plan.slot_map, shard);
    bool is_last = shard == (plan.first + plan.count - 1) % plan.shard_count;
    return is_last ? SLOT_MAP_END : (shard + 1) % plan.shard_count;
}

static void add_elements(struct gather *gather, size_t count, struct bytes elements)
{
    gather->type = RESP_ARRAY;
    gather->element_count += count;
    buf_append(&gather->elements, elements);
}

static void set_last_reply(struct gather *gather, struct bytes reply)
{
    gather->type = RESP_NULL;
    buf_clear(&gather->last);
    buf_append(&gather->last, reply);
}

static bool add_by_type(struct gather *gather, struct bytes reply)
{
    struct bytes rest = reply, text;
    int64_t number;
    size_t count;
    if (resp_read_integer(&rest, &number)) {
        gather->type = RESP_INTEGER;
        gather->sum += number;
    } else if (resp_read_head(&rest, RESP_ARRAY, &count)) {
        add_elements(gather, count, rest);
    } else {
        set_last_reply(gather, reply);
        return resp_read_bulk(&rest, &text);
    }
    return false;
}

/* A cursor has the slot at which the scan continues. A later shard whose keys
 * would exceed keys_wanted is left to the next call, because the cursor is still at its start.
 * The next shard begins at its first slot, so it is used only if the cursor is there. A leader that
 * has applied more splits than this node, or fewer, may end at another slot. */
static bool add_cursor_and_keys(struct gather *gather, uint32_t shard, struct bytes reply)
{
    struct bytes text;
    uint64_t cursor;
    size_t count;
    if (!resp_read_head(&reply, RESP_ARRAY, &count) || !resp_read_bulk(&reply, &text) ||
        !number_parse_u64(text, &cursor) || cursor >> SCAN_CURSOR_HASH_BITS >= SLOT_COUNT ||
        !resp_read_head(&reply, RESP_ARRAY, &count)) {
        set_last_reply(gather, BYTES_LITERAL("-ERR The leader of a shard has sent no cursor\r\n"));
        return true;
    }
    if (gather->element_count > 0 && gather->element_count + count > gather->plan.keys_wanted)
        return true;
    gather->cursor = cursor;
    add_elements(gather, count, reply);
    return gather->element_count >= gather->plan.keys_wanted ||
           cursor >> SCAN_CURSOR_HASH_BITS !=
               slot_map_range(gather->plan.slot_map, shard).last + 1U;
}

static unsigned value_of_digit(uint8_t digit)
{
    return (unsigned)hex_digit_value(digit) & 15;
}

static void add_digest(uint8_t *sum, struct bytes digest)
{
    unsigned carry = 0;
    for (size_t at = digest.size; at-- > 0;) {
        unsigned value = value_of_digit(sum[at]) + value_of_digit(digest.data[at]) + carry;
        sum[at] = (uint8_t)hex_digit(value % 16);
        carry = at % DIGEST_LANE_DIGITS == 0 ? 0 : value / 16;
    }
}

/* The replies of all shards have the same layout, in which each digest is a simple string. */
static void add_digests(struct gather *gather, struct bytes reply)
{
    struct bytes rest = reply;
    if (gather->last.size != reply.size) {
        set_last_reply(gather, reply);
        return;
    }
    for (struct resp_item item; resp_read(&rest, &item);) {
        if (item.type == RESP_STATUS)
            add_digest(gather->last.data + (item.text.data - reply.data), item.text);
    }
}

/* The replies of all shards have the same items, apart from their numbers. */
static void add_minima(struct gather *gather, struct bytes reply)
{
    struct buf earlier = gather->last;
    struct bytes rest = buf_bytes(&earlier);
    struct reply minima = {.out = &gather->last, .protocol = 2};
    gather->last = (struct buf){0};
    for (struct resp_item item, old; resp_read(&reply, &item);) {
        bool keeps_old = resp_read(&rest, &old) && old.number < item.number;
        if (item.type == RESP_ARRAY)
            reply_array(&minima, (size_t)item.number);
        else
            reply_int(&minima, keeps_old ? old.number : item.number);
    }
    buf_free(&earlier);
}

bool gather_add(struct gather *gather, uint32_t shard, struct bytes reply)
{
    bool is_last = gather_plan_next(gather->plan, shard) == SLOT_MAP_END;
    if (reply.size == 0)
        return is_last;
    if (resp_is_error(reply)) {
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
    if (gather->type == RESP_INTEGER)
        reply_int(reply, gather->sum);
    else if (gather->type == RESP_ARRAY)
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

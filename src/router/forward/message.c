#include "router/forward/message.h"

#include "base/codec/fields.h"

/* The fields in the order in which they are encoded. */
enum field {
    SHARD = 1 << 0,
    EPOCH = 1 << 1,
    TERM = 1 << 2,
    INCARNATION = 1 << 3,
    CLIENT = 1 << 4,
    NUMBER = 1 << 5,
    CONFIRMED = 1 << 6,
    INDEX = 1 << 7,
    DATABASE = 1 << 8,
    FLAGS = 1 << 9,
    REPORT = 1 << 10,
    PAYLOAD = 1 << 11,
};

static const uint16_t fields_of_kind[FORWARD_KINDS] = {
    [FORWARD_ENTER] = SHARD | EPOCH | TERM | INCARNATION,
    [FORWARD_REQUEST] = SHARD | EPOCH | CLIENT | NUMBER | CONFIRMED | PAYLOAD,
    [FORWARD_FORGET] = CLIENT,
    [FORWARD_UNBLOCK] = SHARD | EPOCH | CLIENT | NUMBER | FLAGS,
    [FORWARD_CONFIRM] = SHARD | EPOCH | CLIENT | CONFIRMED,
    [FORWARD_UNWATCH] = SHARD | EPOCH | CLIENT,
    [FORWARD_WELCOME] = SHARD | EPOCH | NUMBER,
    [FORWARD_ANSWER] = SHARD | EPOCH | TERM | NUMBER | INDEX | DATABASE | FLAGS | REPORT | PAYLOAD,
    [FORWARD_PROBE] = SHARD | EPOCH | CLIENT | NUMBER,
    [FORWARD_READS] = SHARD | PAYLOAD,
    [FORWARD_PART] = NUMBER | FLAGS | PAYLOAD,
    [FORWARD_TIME] = NUMBER,
    [FORWARD_TXN] = PAYLOAD,
    [FORWARD_OPEN] = SHARD | EPOCH | NUMBER | PAYLOAD,
    [FORWARD_RECEIPTS] = SHARD | EPOCH | PAYLOAD,
    [FORWARD_BLOCKED] = SHARD | EPOCH | NUMBER | PAYLOAD,
};

static void put_u64_if(struct buf *out, bool has_field, uint64_t value)
{
    if (has_field)
        put_u64(out, value);
}

void forward_message_encode(struct buf *out, const struct forward_message *message)
{
    ASSERT(message->kind > 0 && message->kind < FORWARD_KINDS);
    uint16_t has = fields_of_kind[message->kind];
    ASSERT(((has & PAYLOAD) != 0 || message->payload.size == 0) &&
           message->payload.size <= FORWARD_MESSAGE_MAX);
    size_t begin = out->size;
    put_u32(out, 0);
    put_u8(out, (uint8_t)message->kind);
    if ((has & SHARD) != 0)
        put_u32(out, message->shard);
    put_u64_if(out, (has & EPOCH) != 0, message->epoch);
    put_u64_if(out, (has & TERM) != 0, message->term);
    put_u64_if(out, (has & INCARNATION) != 0, message->incarnation);
    put_u64_if(out, (has & CLIENT) != 0, message->client);
    put_u64_if(out, (has & NUMBER) != 0, message->number);
    put_u64_if(out, (has & CONFIRMED) != 0, message->confirmed);
    put_u64_if(out, (has & INDEX) != 0, message->index);
    if ((has & DATABASE) != 0)
        put_u32(out, message->database);
    if ((has & FLAGS) != 0)
        put_u8(out, message->flags);
    ASSERT(out->size - begin <= FORWARD_HEAD_MAX - REPORT_HEAD_MAX);
    if ((has & REPORT) != 0) {
        out->size += report_encode_head(&message->report, buf_reserve(out, REPORT_HEAD_MAX));
        buf_append(out, message->report.commands);
        buf_append(out, message->report.positions);
    }
    buf_append(out, message->payload);
    put_le32(out->data + begin, (uint32_t)(out->size - begin - sizeof(uint32_t)));
}

static uint64_t read_u64_if(struct fields *fields, bool has_field)
{
    return has_field ? read_u64(fields) : 0;
}

bool forward_message_decode(struct bytes *rest, struct forward_message *out)
{
    ASSERT(rest->size > 0);
    struct fields all = fields_of(*rest);
    uint32_t size = read_u32(&all);
    struct fields fields = fields_of(read_bytes(&all, size));
    uint8_t kind = read_u8(&fields);
    if (all.is_short || kind == 0 || kind >= FORWARD_KINDS)
        return false;
    uint16_t has = fields_of_kind[kind];
    *out = (struct forward_message){.kind = (enum forward_kind)kind};
    out->shard = (has & SHARD) != 0 ? read_u32(&fields) : 0;
    out->epoch = read_u64_if(&fields, (has & EPOCH) != 0);
    out->term = read_u64_if(&fields, (has & TERM) != 0);
    out->incarnation = read_u64_if(&fields, (has & INCARNATION) != 0);
    out->client = read_u64_if(&fields, (has & CLIENT) != 0);
    out->number = read_u64_if(&fields, (has & NUMBER) != 0);
    out->confirmed = read_u64_if(&fields, (has & CONFIRMED) != 0);
    out->index = read_u64_if(&fields, (has & INDEX) != 0);
    out->database = (has & DATABASE) != 0 ? read_u32(&fields) : 0;
    out->flags = (has & FLAGS) != 0 ? read_u8(&fields) : 0;
    if ((has & REPORT) != 0)
        out->report = report_decode(&fields);
    out->payload = fields.rest;
    *rest = all.rest;
    return !fields.is_short && ((has & PAYLOAD) != 0 || fields.rest.size == 0);
}

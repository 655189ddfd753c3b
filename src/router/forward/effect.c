#include "router/forward/effect.h"

#include "base/codec/fields.h"
#include "base/codec/row_key.h"
#include "base/codec/rows.h"

enum { VALUE_HEAD = 5 };

void effect_set_report(struct effect *effect, struct forward_report report, size_t room)
{
    effect->report = report;
    effect->report.positions = (struct bytes){0};
    if (report.commands.size > room || report.commands.size > EFFECT_COMMANDS_MAX)
        report_drop_commands(&effect->report);
}

static uint8_t *put_bytes(uint8_t *at, struct bytes bytes)
{
    if (bytes.size > 0)
        memcpy(at, bytes.data, bytes.size);
    return at + bytes.size;
}

void effect_append_row(struct buf *rows, const struct effect *effect)
{
    ASSERT(effect->origin != 0 && effect->incarnation != 0 && effect->number != 0);
    ASSERT(effect->report.positions.size == 0);
    struct buf key = {0};
    row_key_append_request(&key, effect->origin, effect->incarnation, effect->number);
    uint8_t head[VALUE_HEAD + REPORT_HEAD_MAX];
    head[0] = effect->flags;
    put_le32(head + 1, effect->database);
    size_t head_size = VALUE_HEAD + report_encode_head(&effect->report, head + VALUE_HEAD);
    uint8_t *value =
        rows_append_space(rows, ROW_PUT, buf_bytes(&key),
                          head_size + effect->report.commands.size + effect->reply.size);
    buf_free(&key);
    value = put_bytes(value, bytes_of(head, head_size));
    value = put_bytes(value, effect->report.commands);
    (void)put_bytes(value, effect->reply);
}

static bool decode_value(struct bytes bytes, struct effect *out)
{
    struct fields value = fields_of(bytes);
    out->flags = read_u8(&value);
    out->database = read_u32(&value);
    out->report = report_decode(&value);
    out->reply = value.rest;
    return !value.is_short;
}

bool effect_next_row(struct bytes *rows, struct effect *out)
{
    struct bytes rest = *rows;
    struct row row;
    struct row_key key;
    do {
        /* Most entries have no S row, so this check comes first. */
        if (rest.size <= ROWS_HEADER_SIZE || rest.data[ROWS_HEADER_SIZE] != ROW_KIND_REQUEST ||
            rows_next(&rest, &row) != ROWS_OK || !row_key_decode(row.key, &key))
            return false;
    } while (key.number == 0); /* a deletion of receipts */
    *out =
        (struct effect){.origin = key.origin, .incarnation = key.incarnation, .number = key.number};
    if (!decode_value(row.value, out))
        return false;
    *rows = rest;
    return true;
}

bool effect_read_receipt(const struct receipt *receipt, struct effect *out)
{
    *out = (struct effect){.incarnation = receipt->incarnation,
                           .number = receipt->number,
                           .flags = receipt->value.data[0]};
    return (out->flags & EFFECT_LACKS_REPLY) != 0 || decode_value(receipt->value, out);
}

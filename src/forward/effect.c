#include "forward/effect.h"

#include "codec/fields.h"
#include "codec/rows.h"
#include "codec/row_key.h"

enum { VALUE_HEAD = 5 };

void effect_set_report(struct effect *effect, struct forward_report report, size_t room)
{
    effect->report = report;
    if (report.commands.size <= room && report.commands.size <= EFFECT_COMMANDS_MAX)
        return;
    report_drop_commands(&effect->report);
    effect->flags |= EFFECT_AWAITS_ANSWER;
}

static uint8_t *put_bytes(uint8_t *at, struct bytes bytes)
{
    if (bytes.size > 0)
        memcpy(at, bytes.data, bytes.size);
    return at + bytes.size;
}

void effect_append_row(struct buf *rows, const struct effect *effect)
{
    ASSERT(effect->home != 0 && effect->incarnation != 0 && effect->number != 0);
    struct buf key = {0};
    row_key_append_request(&key, effect->home, effect->incarnation, effect->number);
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

bool effect_next_row(struct bytes *rows, struct effect *out)
{
    struct bytes rest = *rows;
    struct row row;
    struct row_key key;
    /* Most entries have no S row, so this check comes first. */
    if (rest.size <= ROWS_HEADER_SIZE || rest.data[ROWS_HEADER_SIZE] != ROW_KIND_REQUEST ||
        rows_next(&rest, &row) != ROWS_OK || !row_key_decode(row.key, &key) ||
        row.value.size < VALUE_HEAD)
        return false;
    ASSERT(key.kind == ROW_KIND_REQUEST);
    struct fields value = fields_of(row.value);
    *out = (struct effect){.home = key.home, .incarnation = key.incarnation, .number = key.number};
    out->flags = read_u8(&value);
    out->database = read_u32(&value);
    out->report = report_decode(&value);
    out->reply = value.rest;
    if (value.is_short)
        return false;
    *rows = rest;
    return true;
}

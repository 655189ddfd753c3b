#include "base/codec/upstream.h"

#include "base/codec/fields.h"

static void put_text(struct buf *out, const char *text)
{
    put_u16(out, (uint16_t)strlen(text));
    buf_append_string(out, text);
}

/* `out` is zeroed, and has room for size_max bytes and the terminator. */
static bool read_text(struct fields *fields, char *out, size_t size_max)
{
    struct bytes text = read_bytes(fields, read_u16(fields));
    if (text.size > 0 && text.size <= size_max)
        memcpy(out, text.data, text.size);
    return text.size <= size_max;
}

/* ---- the target ---- */

void upstream_target_append(struct buf *out, const struct upstream_target *target)
{
    put_u8(out, (uint8_t)target->kind);
    put_u64(out, target->epoch);
    put_u16(out, target->port);
    put_u64(out, target->node);
    put_u64(out, target->offset);
    buf_append(out, target->text);
}

static bool has_valid_text(const struct upstream_target *target)
{
    struct bytes text = target->text;
    switch (target->kind) {
    case UPSTREAM_NONE:
        return text.size == 0;
    case UPSTREAM_SERVER:
        for (size_t i = 0; i < text.size; i++) {
            if (text.data[i] <= ' ')
                return false;
        }
        return text.size > 0 && text.size <= UPSTREAM_HOST_MAX;
    case UPSTREAM_FILES:
        return text.size > 0 && text.data[text.size - 1] == 0;
    }
    return false;
}

bool upstream_target_parse(struct bytes data, struct upstream_target *target)
{
    struct fields fields = fields_of(data);
    target->kind = (enum upstream_kind)read_u8(&fields);
    target->epoch = read_u64(&fields);
    target->port = read_u16(&fields);
    target->node = read_u64(&fields);
    target->offset = read_u64(&fields);
    target->text = fields.rest;
    bool is_valid = !fields.is_short && has_valid_text(target);
    if (!is_valid)
        *target = (struct upstream_target){0};
    return is_valid;
}

/* ---- the position ---- */

void upstream_position_append(struct buf *out, const struct upstream_position *position)
{
    put_u8(out, (uint8_t)position->mode);
    put_u8(out, (uint8_t)position->link);
    put_u64(out, position->epoch);
    put_u64(out, position->version);
    put_u64(out, position->offset);
    put_u32(out, position->database);
    put_u64(out, position->divided_end);
    put_u64(out, position->read_offset);
    put_u64(out, position->time_us);
    put_text(out, position->history);
    put_text(out, position->problem);
}

static bool read_position(struct fields *fields, struct upstream_position *position)
{
    *position = (struct upstream_position){0};
    position->mode = (enum upstream_mode)read_u8(fields);
    position->link = (enum upstream_link)read_u8(fields);
    position->epoch = read_u64(fields);
    position->version = read_u64(fields);
    position->offset = read_u64(fields);
    position->database = read_u32(fields);
    position->divided_end = read_u64(fields);
    position->read_offset = read_u64(fields);
    position->time_us = read_u64(fields);
    return read_text(fields, position->history, UPSTREAM_HISTORY_SIZE) &&
           read_text(fields, position->problem, UPSTREAM_PROBLEM_MAX) && !fields->is_short &&
           position->mode <= UPSTREAM_ABANDONED && position->link <= UPSTREAM_UP;
}

bool upstream_position_parse(struct bytes data, struct upstream_position *position)
{
    struct fields fields = fields_of(data);
    bool is_valid = read_position(&fields, position) && fields_are_complete(&fields);
    if (!is_valid)
        *position = (struct upstream_position){0};
    return is_valid;
}

/* ---- batches ---- */

void upstream_batch_append(struct buf *out, const struct upstream_batch *batch)
{
    upstream_position_append(out, &batch->position);
    put_u8(out, batch->skips_errors);
    buf_append(out, batch->items);
}

bool upstream_batch_parse(struct bytes data, struct upstream_batch *batch)
{
    struct fields fields = fields_of(data);
    bool is_valid = read_position(&fields, &batch->position);
    batch->skips_errors = read_u8(&fields) != 0;
    batch->items = fields.rest;
    return is_valid && !fields.is_short;
}

void upstream_item_append(struct buf *out, const struct upstream_item *item)
{
    ASSERT(item->argc > 0);
    put_u8(out, (uint8_t)item->kind);
    put_u32(out, item->database);
    put_u32(out, (uint32_t)item->argc);
    for (int i = 0; i < item->argc; i++) {
        put_sized(out, item->argv[i]);
    }
}

bool upstream_item_read(struct bytes *rest, struct buf *args, struct upstream_item *item)
{
    struct fields fields = fields_of(*rest);
    item->kind = (enum upstream_item_kind)read_u8(&fields);
    item->database = read_u32(&fields);
    uint32_t count = read_u32(&fields);
    if (item->kind > UPSTREAM_SCRIPT || count == 0 || count > fields.rest.size / sizeof(uint32_t))
        return false;
    buf_clear(args);
    struct bytes *argv = (void *)buf_extend(args, count * sizeof(*argv));
    for (uint32_t i = 0; i < count; i++)
        argv[i] = read_sized(&fields);
    item->argv = argv;
    item->argc = (int)count;
    *rest = fields.rest;
    return !fields.is_short;
}

#include "raft/peers/entry_parts.h"

#include "base/codec/rows.h"
#include "base/util/mem.h"

void entry_parts_free(struct entry_parts_out *out, struct entry_parts_in *in)
{
    entry_release(out->entry);
    mem_free(in->payload);
    *out = (struct entry_parts_out){0};
    *in = (struct entry_parts_in){0};
}

bool entry_parts_begin(struct entry_parts_in *in, struct fields *fields)
{
    size_t size;
    struct entry_parts_in next = {.verified = ENTRY_STAMP_SIZE};
    if (in->payload != NULL || !message_decode_large(fields, &next.message, &next.term, &size))
        return false;
    ASSERT(size > ENTRY_STAMP_SIZE && size <= MESSAGE_ENTRY_MAX);
    next.size = size;
    next.payload = mem_alloc(size);
    *in = next;
    return true;
}

/* Checks the rows that are complete. The last one may continue in the next part, so only the end of
 * the entry shows whether it is valid. */
static void verify_rows(struct entry_parts_in *in)
{
    if (in->received <= in->verified)
        return;
    struct bytes rest = bytes_of(in->payload + in->verified, in->received - in->verified);
    struct row row;
    while (rows_next(&rest, &row) == ROWS_OK)
        continue;
    in->verified = in->received - rest.size;
}

bool entry_parts_add(struct entry_parts_in *in, struct bytes part)
{
    ASSERT(in->received <= in->size); /* The check of part.size relies on this. */
    if (in->payload == NULL || part.size == 0 || part.size > in->size - in->received)
        return false;
    memcpy(in->payload + in->received, part.data, part.size);
    in->received += part.size;
    verify_rows(in);
    return in->received < in->size || in->verified == in->size;
}

struct entry *entry_parts_take(struct entry_parts_in *in)
{
    if (in->payload == NULL || in->received < in->size)
        return NULL;
    ASSERT(in->verified == in->size);
    struct entry *entry = entry_new(ENTRY_ROWS, in->payload, in->size);
    in->payload = NULL;
    return entry;
}

#include "server/s3/source.h"

#include "base/resp/resp_reader.h"
#include "commands/s3/actions.h"
#include "data/bucket/keys.h"

bool source_read_reply(struct bytes reply, struct s3_record *record, struct bytes *bytes)
{
    struct bytes encoded;
    size_t count;
    if (!resp_read_head(&reply, RESP_ARRAY, &count) || !resp_read_bulk(&reply, &encoded) ||
        !resp_read_bulk(&reply, bytes) || !s3_record_decode(record, encoded))
        return false;
    if (bytes->size == 0)
        *bytes = record->body;
    record->body = (struct bytes){0};
    return bytes->size == 0 || bytes->size == record->size;
}

bool source_open(struct source *source, struct bytes name, struct bytes reply, struct bytes *bytes)
{
    struct s3_record record;
    if (!source_read_reply(reply, &record, bytes))
        return false;
    buf_append(&source->name, name);
    s3_record_encode(&record, &source->encoded);
    source->end = record.size;
    return s3_record_decode(&source->record, buf_bytes(&source->encoded));
}

void source_free(struct source *source)
{
    buf_free(&source->name);
    buf_free(&source->encoded);
}

struct bytes source_take_from_whole(struct source *source, struct bytes whole)
{
    if (whole.size == 0)
        return whole;
    ASSERT(source->at <= source->end && source->end <= whole.size);
    struct bytes range = bytes_of(whole.data + source->at, (size_t)(source->end - source->at));
    source->at = source->end;
    return range;
}

static bool find_part(struct source *source, struct s3_part *part)
{
    if (source->at < source->part_begin)
        source->part_begin = source->part_index = 0;
    for (; source->part_index < part_count(source->record.parts); source->part_index++) {
        *part = part_at(source->record.parts, source->part_index);
        if (source->at < source->part_begin + part->size)
            return true;
        source->part_begin += part->size;
    }
    return false;
}

static uint64_t lower(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

void source_request(struct source *source, struct exchange *x, reply_fn *handle_reply)
{
    struct s3_part part;
    ASSERT(source->at < source->end);
    if (!find_part(source, &part)) {
        (void)exchange_fail(x, "InternalError", "The object is damaged.");
        return;
    }
    if (!transfer_take_permit(&x->transfer,
                              exchange_permit_of_name(x, buf_bytes(&source->name), false)))
        return;
    uint64_t in_part = source->at - source->part_begin, in_piece = in_part % S3_PIECE_SIZE;
    struct buf key = {0};
    source->requested_at = source->at;
    source->requested_size = (size_t)lower(lower(S3_READ_SIZE_MAX - in_piece, part.size - in_part),
                                           source->end - source->at);
    s3_append_piece_key(&key, buf_bytes(&source->name), part.id,
                        (uint32_t)(in_part / S3_PIECE_SIZE));
    exchange_begin_command(x, "readpiece", (struct bytes){0}, COMMAND_PLAIN);
    exchange_add_copy(x, buf_bytes(&key));
    exchange_add_number(x, (int64_t)in_piece);
    exchange_add_number(x, (int64_t)source->requested_size);
    (void)exchange_send_command(x, handle_reply);
    buf_free(&key);
}

bool source_take_reply(struct source *source, struct bytes reply, struct bytes *bytes)
{
    if (!resp_read_bulk(&reply, bytes) || bytes->size != source->requested_size)
        return false;
    if (source->at != source->requested_at)
        bytes->size = 0;
    source->at += bytes->size;
    return true;
}

bool source_forgive_replacement(struct exchange *x)
{
    enum { RESTARTS_MAX = 8 };
    if (x->has_command || !exchange_has_failed(x) || x->restart_count == RESTARTS_MAX ||
        strstr((const char *)x->error.data, S3_PIECE_IS_GONE) == NULL)
        return false;
    x->restart_count++;
    buf_clear(&x->error);
    return true;
}

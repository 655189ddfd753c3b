#include "data/bucket/keys.h"

#include <ctype.h>

#include "base/codec/fields.h"
#include "base/codec/slot.h"
#include "base/util/crc16.h"
#include "base/util/number.h"
#include "base/util/utf8.h"
#include "data/value/keyspaces.h"

enum { SLOT_MARK = 0xfe, DEFINITION_BUCKET = 'b' };

static bool is_letter_or_digit(uint8_t byte)
{
    return islower(byte) || isdigit(byte);
}

bool bucket_name_is_valid(struct bytes bucket)
{
    size_t label_count = 0;
    bool is_numeric = true;
    if (bucket.size < 3 || bucket.size > BUCKET_NAME_MAX || bucket.data[bucket.size - 1] == '.')
        return false;
    for (; bucket.size > 0; label_count++) {
        struct bytes label = bytes_take_until(&bucket, '.');
        if (label.size == 0 || label.data[0] == '-' || label.data[label.size - 1] == '-')
            return false;
        for (size_t i = 0; i < label.size; i++) {
            if (!is_letter_or_digit(label.data[i]) && label.data[i] != '-')
                return false;
            is_numeric &= isdigit(label.data[i]) != 0;
        }
    }
    return !is_numeric || label_count != 4; /* an address of IPv4 */
}

bool s3_key_is_valid(struct bytes key)
{
    return key.size > 0 && key.size <= S3_KEY_MAX && memchr(key.data, 0, key.size) == NULL &&
           utf8_is_valid(key);
}

/* ---- keys ---- */

void s3_append_key(struct buf *out, struct bytes name, enum s3_key_kind kind,
                   const uint8_t id[static S3_ID_SIZE])
{
    buf_append(out, name);
    put_u8(out, S3_AFTER_NAME);
    put_u8(out, (uint8_t)kind);
    buf_append(out, bytes_of(id, S3_ID_SIZE));
}

void s3_append_piece_key(struct buf *out, struct bytes name, const uint8_t id[static S3_ID_SIZE],
                         uint32_t number)
{
    s3_append_key(out, name, S3_KEY_PIECE, id);
    put_be32(buf_extend(out, sizeof(number)), number);
}

void s3_append_later_piece_key(struct buf *out, struct bytes key, uint32_t distance)
{
    ASSERT(s3_is_piece_key(key));
    size_t number_at = key.size - sizeof(distance);
    buf_append(out, bytes_of(key.data, number_at));
    put_be32(buf_extend(out, sizeof(distance)), get_be32(key.data + number_at) + distance);
}

void s3_append_key_of_slot(struct buf *out, uint16_t slot)
{
    buf_printf(out, "%c%u", SLOT_MARK, slot);
}

struct bytes s3_name_of_key(struct bytes key)
{
    return bytes_take_until(&key, (char)S3_AFTER_NAME);
}

bool s3_is_piece_key(struct bytes key)
{
    size_t at = s3_name_of_key(key).size + 1;
    return key.size == at + 1 + S3_ID_SIZE + sizeof(uint32_t) && key.data[at] == S3_KEY_PIECE;
}

static uint16_t slot_of_name(struct bytes name)
{
    uint64_t slot;
    if (name.size == 0 || name.data[0] != SLOT_MARK ||
        !number_parse_u64(bytes_skip(name, 1), &slot))
        slot = crc16(name);
    return (uint16_t)(slot % SLOT_COUNT);
}

/* ---- index rows ---- */

void s3_append_deadline_prefix(struct buf *out, bool is_retired, int64_t deadline_ms)
{
    put_u8(out, is_retired);
    put_be64(buf_extend(out, sizeof(deadline_ms)), (uint64_t)deadline_ms);
}

static void encode_summary(const struct s3_record *record, struct buf *out)
{
    put_u64(out, record->state == RECORD_OBJECT ? record->size : (uint64_t)record->bucket_us);
    put_u64(out, (uint64_t)record->time_us);
    put_u8(out, (uint8_t)record->checksum.algorithm);
    put_u8(out, record->checksum.is_composite);
    if (record->state != RECORD_OBJECT)
        return;
    put_u16(out, (uint16_t)(record_is_multipart(record) ? part_count(record->parts) : 0));
    buf_append(out, bytes_of(record->md5, MD5_SIZE));
}

bool s3_summary_decode(struct s3_summary *summary, struct bytes payload)
{
    struct fields fields = fields_of(payload);
    uint64_t first = read_u64(&fields);
    *summary = (struct s3_summary){.time_us = (int64_t)read_u64(&fields)};
    uint8_t algorithm = read_u8(&fields);
    summary->algorithm = (enum checksum_algorithm)algorithm;
    summary->is_composite = read_u8(&fields) != 0;
    if (fields.is_short || algorithm >= CHECKSUM_ALGORITHMS || first > INT64_MAX)
        return false;
    if (fields.rest.size == 0) {
        summary->bucket_us = (int64_t)first;
        return true;
    }
    summary->size = first;
    summary->part_count = read_u16(&fields);
    if (fields.rest.size == MD5_SIZE)
        memcpy(summary->md5, fields.rest.data, MD5_SIZE);
    return fields.rest.size == MD5_SIZE;
}

static void add_listing_row(struct index_rows *rows, struct bytes name, struct bytes id,
                            const struct s3_record *record)
{
    struct buf row = {0};
    buf_append(&row, name);
    put_u8(&row, 0);
    buf_append(&row, id);
    size_t term_size = row.size;
    encode_summary(record, &row);
    index_rows_add(rows, id.size == 0 ? S3_INDEX_OBJECTS : S3_INDEX_UPLOADS,
                   bytes_of(row.data, term_size), buf_bytes_from(&row, term_size));
    buf_free(&row);
}

static void add_rows_of_key(const struct definitions *definitions, struct bytes key,
                            struct bytes value, struct index_rows *rows)
{
    (void)definitions;
    struct s3_record record;
    struct bytes name = s3_name_of_key(key);
    bool has_id = key.size == name.size + 2 + S3_ID_SIZE;
    if ((!has_id && key.size != name.size) || name.size == 0 || name.size > S3_NAME_MAX ||
        memchr(name.data, 0, name.size) != NULL || !s3_record_decode(&record, value) ||
        has_id == (record.state == RECORD_OBJECT))
        return;
    if (!has_id) {
        add_listing_row(rows, name, (struct bytes){0}, &record);
        return;
    }
    if (record.state == RECORD_UPLOAD && key.data[name.size + 1] == S3_KEY_UPLOAD)
        add_listing_row(rows, name, bytes_skip(key, name.size + 2), &record);
    struct buf term = {0};
    s3_append_deadline_prefix(&term, record.state == RECORD_RETIRED, record.deadline_ms);
    buf_append(&term, key);
    const uint8_t is_small = part_count(record.parts) == 1 &&
                             piece_count(part_at(record.parts, 0).size) <= S3_SMALL_PIECES_MAX;
    index_rows_add(rows, S3_INDEX_DEADLINES, buf_bytes(&term),
                   bytes_of(&is_small, sizeof(is_small)));
    buf_free(&term);
}

/* ---- the service ---- */

static bool is_object(struct bytes key)
{
    return s3_name_of_key(key).size == key.size;
}

/* The upper half of *position is the index of the part, and the lower one the number of its piece.
 */
static bool next_piece(struct bytes key, struct bytes string, uint64_t *position, struct buf *piece,
                       uint64_t *size)
{
    struct s3_record record;
    if (!s3_record_decode(&record, string))
        return false;
    uint32_t number = (uint32_t)*position;
    for (uint64_t index = *position >> 32; index < part_count(record.parts); index++, number = 0) {
        const struct s3_part part = part_at(record.parts, (size_t)index);
        if (number >= piece_count(part.size))
            continue;
        uint64_t rest = part.size - (uint64_t)number * S3_PIECE_SIZE;
        *size = rest < S3_PIECE_SIZE ? rest : S3_PIECE_SIZE;
        *position = (index << 32) + number + 1;
        s3_append_piece_key(piece, s3_name_of_key(key), part.id, number);
        return true;
    }
    return false;
}

const struct service_keys bucket_keys = {
    .subject_of_key = s3_name_of_key,
    .slot_of_subject = slot_of_name,
    .index_rows = add_rows_of_key,
    .is_transient = s3_is_piece_key,
    .unit_name = "objects",
    .is_unit = is_object,
    .is_owned = s3_is_piece_key,
    .next_owned_key = next_piece,
};

/* ---- buckets ---- */

void bucket_append_definition_name(struct buf *out, struct bytes bucket)
{
    put_u8(out, DEFINITION_BUCKET);
    buf_append(out, bucket);
}

void bucket_encode(const struct bucket *bucket, struct buf *out)
{
    put_u64(out, (uint64_t)bucket->created_us);
    put_sized(out, bucket->location);
    put_sized(out, bucket->tags);
    put_sized(out, bucket->cors);
}

bool bucket_decode(struct bucket *bucket, struct bytes *bucket_name, struct bytes definition_name,
                   struct bytes data)
{
    if (definition_name.size == 0 || definition_name.data[0] != DEFINITION_BUCKET)
        return false;
    struct fields fields = fields_of(data);
    *bucket_name = bytes_skip(definition_name, 1);
    bucket->created_us = (int64_t)read_u64(&fields);
    bucket->location = read_sized(&fields);
    bucket->tags = read_sized(&fields);
    bucket->cors = read_sized(&fields);
    return fields_are_complete(&fields);
}

bool definitions_find_bucket(const struct definitions *definitions, struct bytes name,
                             struct bucket *bucket)
{
    uint8_t own[1 + BUCKET_NAME_MAX] = {DEFINITION_BUCKET};
    struct bytes data;
    if (name.size == 0 || name.size > BUCKET_NAME_MAX)
        return false;
    memcpy(own + 1, name.data, name.size);
    const struct bytes definition_name = bytes_of(own, 1 + name.size);
    return definitions->find(definitions, definition_name, &data) &&
           bucket_decode(bucket, &name, definition_name, data);
}

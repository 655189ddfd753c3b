#include "data/rdb/rdb.h"

#include "base/util/endian.h"
#include "base/util/number.h"
#include "data/rdb/crc64.h"

enum {
    SIZE_6 = 0x00,
    SIZE_14 = 0x40,
    SIZE_32 = 0x80,
    SIZE_64 = 0x81,
    ENCODED = 0xc0,
    ENCODED_INT32 = 0xc2, /* 0xc0, 0xc1 and 0xc2: an integer with 1, 2 and 4 bytes */
    ENCODED_LZF = 0xc3,
    STRING_MAX = 512 << 20,
};

/* ---- writing ---- */

void rdb_put_size(struct buf *out, uint64_t size)
{
    if (size < 64) {
        buf_append_u8(out, (uint8_t)size);
    } else if (size < 16384) {
        buf_append_u8(out, (uint8_t)(SIZE_14 | size >> 8));
        buf_append_u8(out, (uint8_t)size);
    } else if (size <= UINT32_MAX) {
        buf_append_u8(out, SIZE_32);
        put_be32(buf_extend(out, 4), (uint32_t)size);
    } else {
        buf_append_u8(out, SIZE_64);
        put_be64(buf_extend(out, 8), size);
    }
}

void rdb_put_string(struct buf *out, struct bytes bytes)
{
    rdb_put_size(out, bytes.size);
    buf_append(out, bytes);
}

void rdb_put_double(struct buf *out, double value)
{
    uint64_t bits;
    memcpy(&bits, &value, sizeof(bits));
    put_le64(buf_extend(out, 8), bits);
}

void rdb_put_footer(struct buf *out, uint16_t version)
{
    put_le16(buf_extend(out, 2), version);
    uint64_t crc = rdb_crc64(buf_bytes(out));
    put_le64(buf_extend(out, 8), crc);
}

/* ---- reading ---- */

bool rdb_read_footer(struct bytes *payload, uint16_t *version)
{
    if (payload->size < RDB_FOOTER_SIZE)
        return false;
    struct bytes body = bytes_of(payload->data, payload->size - 8);
    *version = get_le16(body.data + body.size - 2);
    uint64_t crc = get_le64(payload->data + body.size);
    bool is_known = *version <= RDB_VERSION_MAX ||
                    (*version >= RDB_VERSION_VALKEY && *version <= RDB_VERSION_VALKEY_MAX);
    if (!is_known || (crc != 0 && crc != rdb_crc64(body)))
        return false;
    *payload = bytes_of(body.data, body.size - 2);
    return true;
}

bool rdb_read_le64(struct bytes *rest, uint64_t *value)
{
    struct bytes bytes;
    if (!rdb_read_bytes(rest, 8, &bytes))
        return false;
    *value = get_le64(bytes.data);
    return true;
}

/* Reads the remaining bytes of a size whose first byte is `head`. Returns false if `head` begins an
 * encoded string instead. */
static bool read_rest_of_size(struct bytes *rest, uint8_t head, uint64_t *size)
{
    struct bytes more;
    if (head < SIZE_14) {
        *size = head;
        return true;
    }
    if (head < SIZE_32) {
        if (!rdb_read_bytes(rest, 1, &more))
            return false;
        *size = (uint64_t)(head & 63) << 8 | more.data[0];
        return true;
    }
    if ((head != SIZE_32 && head != SIZE_64) ||
        !rdb_read_bytes(rest, head == SIZE_32 ? 4 : 8, &more))
        return false;
    *size = head == SIZE_32 ? get_be32(more.data) : get_be64(more.data);
    return true;
}

bool rdb_read_size(struct bytes *rest, uint64_t *size)
{
    uint8_t head;
    return rdb_read_u8(rest, &head) && read_rest_of_size(rest, head, size);
}

static bool read_text(struct bytes *rest, size_t size, struct buf *text)
{
    struct bytes bytes;
    if (!rdb_read_bytes(rest, size, &bytes))
        return false;
    buf_clear(text);
    buf_append(text, bytes);
    return true;
}

void rdb_set_text_to_int(struct buf *text, int64_t value)
{
    buf_clear(text);
    text->size = number_format_i64((char *)buf_reserve(text, NUMBER_INTEGER_SIZE_MAX), value);
}

bool rdb_read_int(struct bytes *rest, uint32_t width, int64_t *value)
{
    ASSERT(width >= 1 && width <= 8);
    struct bytes bytes;
    if (!rdb_read_bytes(rest, width, &bytes))
        return false;
    uint64_t bits = 0;
    for (uint32_t i = 0; i < width; i++)
        bits |= (uint64_t)bytes.data[i] << (8 * i);
    uint32_t shift = 64 - 8 * width;
    *value = (int64_t)(bits << shift) >> shift;
    return true;
}

bool rdb_read_int_as_text(struct bytes *rest, uint32_t width, struct buf *text)
{
    int64_t value;
    if (!rdb_read_int(rest, width, &value))
        return false;
    rdb_set_text_to_int(text, value);
    return true;
}

/* Most commands of LZF produce a few bytes. Copying COPY_SIZE bytes at once needs no call and no
 * branch on the size; the surplus lands in the spare capacity of the buffer. */
enum { COPY_SIZE = 16 };

/* `available` is the number of bytes that may be read at `from`. */
static void copy_input(struct buf *out, const uint8_t *from, size_t size, size_t available)
{
    if (size <= COPY_SIZE && available >= COPY_SIZE)
        memcpy(buf_reserve(out, COPY_SIZE), from, COPY_SIZE);
    else
        memcpy(buf_reserve(out, size), from, size);
    out->size += size;
}

/* The source and the destination may overlap, which repeats the bytes between them. */
static void repeat_output(struct buf *out, size_t distance, size_t size)
{
    uint8_t *to = buf_reserve(out, size + COPY_SIZE);
    const uint8_t *from = to - distance;
    out->size += size;
    if (distance >= COPY_SIZE) {
        for (size_t at = 0; at < size; at += COPY_SIZE)
            memcpy(to + at, from + at, COPY_SIZE);
        return;
    }
    for (size_t part; size > 0; to += part, size -= part) {
        part = (size_t)(to - from) < size ? (size_t)(to - from) : size;
        memcpy(to, from, part);
    }
}

/* LZF data consists of commands that begin with a control byte. If this byte is below 32, the next
 * control + 1 bytes are copied to the output. Otherwise the command repeats earlier output. The
 * upper three bits of the control byte are the number of bytes minus 2; if they are 7, the next
 * byte is added. The lower five bits and one more byte are the distance from the end of the output
 * to the repeated bytes, minus 1. */
bool rdb_decompress(struct bytes *rest, size_t size, struct buf *out)
{
    while (out->size < size && rest->size > 0) {
        const uint8_t *at = rest->data;
        size_t count = at[0] >> 5;
        size_t command_size = count == 0 ? at[0] + 2U : count == 7 ? 3 : 2;
        if (rest->size < command_size)
            break;
        size_t distance = ((size_t)(at[0] & 31) << 8 | at[command_size - 1]) + 1;
        if (count == 0)
            copy_input(out, at + 1, command_size - 1, rest->size - 1);
        else if (distance <= out->size)
            repeat_output(out, distance, count + 2 + (count == 7 ? at[1] : 0U));
        else
            return false;
        *rest = bytes_of(at + command_size, rest->size - command_size);
    }
    return true;
}

bool rdb_read_string_head(struct bytes *rest, struct rdb_string_head *head)
{
    uint8_t first;
    uint64_t size, stored_size;
    if (!rdb_read_u8(rest, &first))
        return false;
    if (first >= ENCODED && first <= ENCODED_INT32) {
        *head = (struct rdb_string_head){.integer_width = 1U << (first - ENCODED)};
        return true;
    }
    bool is_compressed = first == ENCODED_LZF;
    if (is_compressed ? !rdb_read_size(rest, &stored_size) || !rdb_read_size(rest, &size)
                      : !read_rest_of_size(rest, first, &size))
        return false;
    *head = (struct rdb_string_head){.is_compressed = is_compressed,
                                     .size = (size_t)size,
                                     .stored_size = (size_t)(is_compressed ? stored_size : size)};
    /* No command of LZF has more than two bytes for each byte of output. */
    return size <= STRING_MAX && head->stored_size <= 2 * size;
}

bool rdb_read_string(struct bytes *rest, struct buf *value)
{
    struct rdb_string_head head;
    struct bytes stored;
    if (!rdb_read_string_head(rest, &head))
        return false;
    if (head.integer_width != 0)
        return rdb_read_int_as_text(rest, head.integer_width, value);
    if (!head.is_compressed)
        return read_text(rest, head.size, value);
    buf_clear(value);
    return rdb_read_bytes(rest, head.stored_size, &stored) &&
           rdb_decompress(&stored, head.size, value) && stored.size == 0 &&
           value->size == head.size;
}

bool rdb_read_double(struct bytes *rest, double *value)
{
    uint64_t bits;
    if (!rdb_read_le64(rest, &bits))
        return false;
    memcpy(value, &bits, sizeof(bits));
    return *value == *value;
}

bool rdb_read_old_double(struct bytes *rest, double *value)
{
    enum { NOT_A_NUMBER = 253, PLUS_INFINITY, MINUS_INFINITY };
    uint8_t size;
    struct bytes text;
    if (!rdb_read_u8(rest, &size) || size == NOT_A_NUMBER)
        return false;
    if (size == PLUS_INFINITY || size == MINUS_INFINITY) {
        *value = size == PLUS_INFINITY ? __builtin_inf() : -__builtin_inf();
        return true;
    }
    return rdb_read_bytes(rest, size, &text) && number_parse_double(text, value);
}

/* Listpacks as Redis serializes them:
 *
 *   listpack := size:le32 count:le16 entry* 0xff       size: total; count 65535: unknown
 *   entry    := head data back
 *   head     := 0xxxxxxx              integer of 7 bits
 *             | 10xxxxxx              string of up to 63 bytes
 *             | 110xxxxx low:u8       integer of 13 bits, signed
 *             | 1110xxxx low:u8       string of up to 4095 bytes
 *             | 0xf0 size:le32        string
 *             | 0xf1 | 0xf2 | 0xf3 | 0xf4     integer of 2, 3, 4, 8 bytes, le, signed
 *   back     := size of head and data: seven bits in each byte, the highest bits first; all bytes
 *               except the first have 0x80 set */
#include "data/rdb/rdb.h"

#include "base/util/endian.h"
#include "base/util/number.h"

enum {
    HEAD_SIZE = 6,
    END = 0xff,
    COUNT_UNKNOWN = 65535,
    STRING_6 = 0x80,
    INT_13 = 0xc0,
    STRING_12 = 0xe0,
    STRING_32 = 0xf0,
    INT_16 = 0xf1,
    INT_24 = 0xf2,
    INT_32 = 0xf3,
    INT_64 = 0xf4,
};

/* ---- writing ---- */

void listpack_begin(struct buf *out)
{
    memset(buf_extend(out, HEAD_SIZE), 0, HEAD_SIZE);
}

/* Returns the size of the `back` field. A field of two or more bytes must not contain its largest
 * possible value; Redis uses one byte more for that value. redis-server crashes on a listpack that
 * has 16383 in two bytes. */
static size_t back_field_size(size_t size)
{
    if (size <= 127)
        return 1;
    size_t bytes = 2;
    for (size_t max = 16383; size >= max; max = max << 7 | 127)
        bytes++;
    return bytes;
}

static void put_back_field(struct buf *out, size_t size)
{
    size_t bytes = back_field_size(size);
    uint8_t *at = buf_extend(out, bytes);
    for (size_t i = 0; i < bytes; i++)
        at[i] = (uint8_t)((size >> (7 * (bytes - 1 - i)) & 127) | (i > 0 ? 0x80 : 0));
}

static void put_wide_int(struct buf *out, uint8_t head, int64_t value, size_t width)
{
    buf_append_u8(out, head);
    for (size_t i = 0; i < width; i++)
        buf_append_u8(out, (uint8_t)((uint64_t)value >> (8 * i)));
    put_back_field(out, 1 + width);
}

void listpack_put_int(struct buf *out, int64_t value)
{
    if (value >= 0 && value <= 127) {
        buf_append_u8(out, (uint8_t)value);
        put_back_field(out, 1);
    } else if (value >= -4096 && value <= 4095) {
        uint32_t bits = (uint32_t)value & 0x1fff;
        buf_append_u8(out, (uint8_t)(INT_13 | bits >> 8));
        buf_append_u8(out, (uint8_t)bits);
        put_back_field(out, 2);
    } else if (value >= INT16_MIN && value <= INT16_MAX) {
        put_wide_int(out, INT_16, value, 2);
    } else if (value >= -(1 << 23) && value < 1 << 23) {
        put_wide_int(out, INT_24, value, 3);
    } else if (value >= INT32_MIN && value <= INT32_MAX) {
        put_wide_int(out, INT_32, value, 4);
    } else {
        put_wide_int(out, INT_64, value, 8);
    }
}

void listpack_put(struct buf *out, struct bytes text)
{
    int64_t value;
    size_t begin = out->size;
    if (text.size <= NUMBER_INTEGER_SIZE_MAX && number_parse_i64(text, &value)) {
        listpack_put_int(out, value);
        return;
    }
    if (text.size < 64) {
        buf_append_u8(out, (uint8_t)(STRING_6 | text.size));
    } else if (text.size < 4096) {
        buf_append_u8(out, (uint8_t)(STRING_12 | text.size >> 8));
        buf_append_u8(out, (uint8_t)text.size);
    } else {
        buf_append_u8(out, STRING_32);
        put_le32(buf_extend(out, 4), (uint32_t)text.size);
    }
    buf_append(out, text);
    put_back_field(out, out->size - begin);
}

void listpack_end(struct buf *out, size_t begin, uint32_t count)
{
    buf_append_u8(out, END);
    put_le32(out->data + begin, (uint32_t)(out->size - begin));
    put_le16(out->data + begin + 4, (uint16_t)(count < COUNT_UNKNOWN ? count : COUNT_UNKNOWN));
}

/* ---- reading ---- */

bool listpack_open(struct bytes listpack, struct bytes *rest)
{
    if (listpack.size < HEAD_SIZE + 1 || get_le32(listpack.data) != listpack.size ||
        listpack.data[listpack.size - 1] != END)
        return false;
    *rest = bytes_of(listpack.data + HEAD_SIZE, listpack.size - HEAD_SIZE - 1);
    return true;
}

static bool read_head_and_data(struct bytes *rest, struct packed_entry *entry)
{
    static const uint8_t WIDTHS[] = {2, 3, 4, 8};
    uint8_t head, low = 0;
    struct bytes size;
    if (!rdb_read_u8(rest, &head))
        return false;
    *entry = (struct packed_entry){.is_integer = head < STRING_6, .integer = head};
    if (head < INT_13)
        return entry->is_integer || rdb_read_bytes(rest, head & 63, &entry->text);
    if (head < STRING_32 && !rdb_read_u8(rest, &low))
        return false;
    entry->is_integer = head < STRING_12 || head > STRING_32;
    if (head < STRING_12) {
        int32_t value = (head & 31) << 8 | low;
        entry->integer = value >= 4096 ? value - 8192 : value;
        return true;
    }
    if (head < STRING_32)
        return rdb_read_bytes(rest, (size_t)(head & 15) << 8 | low, &entry->text);
    if (head > STRING_32)
        return head <= INT_64 && rdb_read_int(rest, WIDTHS[head - INT_16], &entry->integer);
    return rdb_read_bytes(rest, 4, &size) &&
           rdb_read_bytes(rest, get_le32(size.data), &entry->text);
}

bool listpack_next(struct bytes *rest, struct packed_entry *entry)
{
    struct bytes back;
    size_t size = rest->size;
    return read_head_and_data(rest, entry) &&
           rdb_read_bytes(rest, back_field_size(size - rest->size), &back);
}

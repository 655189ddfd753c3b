#include "data/rdb/compress.h"

#include "base/util/endian.h"
#include "data/rdb/rdb.h"

enum {
    ENCODED_LZF = 0xc3,
    TEXT_MIN = 48,
    LITERALS_MAX = 32,
    MATCH_MIN = 4, /* the format allows 3, which would save only one byte */
    MATCH_MAX = 2 + 7 + 255,
    DISTANCE_MAX = 8192,
    TABLE_BITS_MAX = 12,
};

static void put_literals(struct buf *out, const uint8_t *from, const uint8_t *to)
{
    while (from < to) {
        size_t size = to - from < LITERALS_MAX ? (size_t)(to - from) : LITERALS_MAX;
        buf_append_u8(out, (uint8_t)(size - 1));
        buf_append(out, bytes_of(from, size));
        from += size;
    }
}

static void put_match(struct buf *out, size_t size, size_t distance)
{
    size_t length = size - 2;
    buf_append_u8(out, (uint8_t)((length < 7 ? length : 7) << 5 | (distance - 1) >> 8));
    if (length >= 7)
        buf_append_u8(out, (uint8_t)(length - 7));
    buf_append_u8(out, (uint8_t)(distance - 1));
}

/* The table has the last position of each hash of four bytes. It is smaller for short texts,
 * because it must be cleared. The step grows while nothing matches, so random bytes cost little. */
static void compress(struct bytes text, struct buf *out)
{
    uint32_t last_at[1 << TABLE_BITS_MAX];
    uint32_t bits = text.size < 1024 ? 8 : TABLE_BITS_MAX;
    memset(last_at, 0, sizeof(last_at[0]) << bits);
    size_t done = 0;
    for (size_t at = 1; at + MATCH_MIN <= text.size;) {
        uint32_t word = get_le32(text.data + at);
        uint32_t *slot = &last_at[word * UINT32_C(0x9e3779b1) >> (32 - bits)];
        size_t from = *slot, size = MATCH_MIN;
        *slot = (uint32_t)at;
        if (at - from > DISTANCE_MAX || get_le32(text.data + from) != word) {
            at += 1 + (at - done) / 64;
            continue;
        }
        while (size < MATCH_MAX && at + size < text.size &&
               text.data[from + size] == text.data[at + size])
            size++;
        put_literals(out, text.data + done, text.data + at);
        put_match(out, size, at - from);
        done = at += size;
    }
    put_literals(out, text.data + done, text.data + text.size);
}

/* The compressed size precedes the data. So the data is written first, and then moved. */
bool rdb_put_compressed(struct buf *out, struct bytes text)
{
    if (text.size < TEXT_MIN || text.size > UINT32_MAX)
        return false;
    size_t begin = out->size;
    compress(text, out);
    size_t size = out->size - begin;
    if (size > text.size - text.size / 8) {
        out->size = begin;
        return false;
    }
    buf_append_u8(out, ENCODED_LZF);
    rdb_put_size(out, size);
    rdb_put_size(out, text.size);
    uint8_t head[1 + 5 + 5];
    size_t head_size = out->size - begin - size;
    memcpy(head, out->data + begin + size, head_size);
    memmove(out->data + begin + head_size, out->data + begin, size);
    memcpy(out->data + begin, head, head_size);
    return true;
}

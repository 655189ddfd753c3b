/* The encodings that Redis used before listpacks (data/rdb/listpack.c):
 *
 *   ziplist := size:le32 last:le32 count:le16 entry* 0xff
 *   entry   := before head data
 *   before  := size:u8 | 0xfe size:le32       size of the previous entry; 0 in the first
 *   head    := 00xxxxxx                       string of up to 63 bytes
 *            | 01xxxxxx low:u8                string of up to 16383 bytes
 *            | 0x80 size:be32                 string
 *            | 0xfe | 0xc0 | 0xf0 | 0xd0 | 0xe0     integer of 1, 2, 3, 4, 8 bytes, le, signed
 *            | 1111xxxx                       the integer xxxx - 1, from 0 to 12
 *
 * `size` is the size of the whole ziplist, and `last` is the offset of its last entry. If `count`
 * is 65535, the number of entries is unknown.
 *
 *   zipmap  := pairs:u8 pair* 0xff            pairs 254: unknown
 *   pair    := size field size unused:u8 value unused bytes
 *   size    := size:u8 | 0xfe size:le32 */
#include "data/rdb/packed.h"

#include "base/util/endian.h"

enum {
    END = 0xff,
    WIDE = 0xfe, /* a size of four bytes follows */
    ZIPLIST_HEAD_SIZE = 10,
    ZIPLIST_COUNT_UNKNOWN = 65535,
    STRING_14 = 0x40,
    STRING_32 = 0x80,
    INT_16 = 0xc0,
    INT_32 = 0xd0,
    INT_64 = 0xe0,
    INT_24 = 0xf0,
    INT_8 = 0xfe,
    INT_SMALL = 0xf1, /* the head of the integer 0; the next twelve heads mean 1 to 12 */
};

static bool open_ziplist(struct packed *packed, struct bytes bytes)
{
    if (bytes.size < ZIPLIST_HEAD_SIZE + 1 || get_le32(bytes.data) != bytes.size ||
        bytes.data[bytes.size - 1] != END)
        return false;
    uint32_t last = get_le32(bytes.data + 4), count = get_le16(bytes.data + 8);
    if (last < ZIPLIST_HEAD_SIZE || last >= bytes.size)
        return false;
    packed->rest = bytes_of(bytes.data + ZIPLIST_HEAD_SIZE, bytes.size - ZIPLIST_HEAD_SIZE - 1);
    packed->stated_count = count == ZIPLIST_COUNT_UNKNOWN ? PACKED_COUNT_UNKNOWN : count;
    packed->last_at_end = (uint32_t)bytes.size - 1 - last;
    return true;
}

static bool open_zipmap(struct packed *packed, struct bytes bytes)
{
    if (bytes.size < 2 || bytes.data[0] > WIDE || bytes.data[bytes.size - 1] != END)
        return false;
    packed->rest = bytes_of(bytes.data + 1, bytes.size - 2);
    packed->stated_count = bytes.data[0] == WIDE ? PACKED_COUNT_UNKNOWN : 2u * bytes.data[0];
    return true;
}

bool packed_open(struct packed *packed, enum packed_form form, struct bytes bytes)
{
    *packed = (struct packed){.form = form, .stated_count = PACKED_COUNT_UNKNOWN};
    switch (form) {
    case PACKED_LISTPACK:
        return listpack_open(bytes, &packed->rest);
    case PACKED_ZIPLIST:
        return open_ziplist(packed, bytes);
    case PACKED_ZIPMAP:
        return open_zipmap(packed, bytes);
    }
    UNREACHABLE();
}

/* Reads a size. It has one byte, or the byte WIDE and four more bytes, which may also contain a
 * small value. */
static bool read_size(struct bytes *rest, uint32_t *size)
{
    uint8_t head;
    struct bytes wide;
    if (!rdb_read_u8(rest, &head) || head == END)
        return false;
    *size = head;
    if (head != WIDE)
        return true;
    if (!rdb_read_bytes(rest, 4, &wide))
        return false;
    *size = get_le32(wide.data);
    return true;
}

/* ---- ziplists ---- */

/* Returns the number of bytes after the head of an integer, or -1 if `head` is not the head of an
 * integer. */
static int integer_width(uint8_t head)
{
    switch (head) {
    case INT_8:
        return 1;
    case INT_16:
        return 2;
    case INT_24:
        return 3;
    case INT_32:
        return 4;
    case INT_64:
        return 8;
    default:
        return head >= INT_SMALL && head != END ? 0 : -1;
    }
}

static bool read_integer(struct bytes *rest, uint8_t head, struct packed_entry *entry)
{
    int width = integer_width(head);
    *entry = (struct packed_entry){.is_integer = true, .integer = head - INT_SMALL};
    return width == 0 || (width > 0 && rdb_read_int(rest, (uint32_t)width, &entry->integer));
}

static bool read_ziplist_data(struct bytes *rest, struct packed_entry *entry)
{
    uint8_t head, low;
    struct bytes size;
    if (!rdb_read_u8(rest, &head))
        return false;
    if (head < STRING_14)
        return rdb_read_bytes(rest, head, &entry->text);
    if (head < STRING_32)
        return rdb_read_u8(rest, &low) &&
               rdb_read_bytes(rest, (size_t)(head & 63) << 8 | low, &entry->text);
    if (head == STRING_32)
        return rdb_read_bytes(rest, 4, &size) &&
               rdb_read_bytes(rest, get_be32(size.data), &entry->text);
    return read_integer(rest, head, entry);
}

static bool read_ziplist_entry(struct packed *packed, struct packed_entry *entry)
{
    struct bytes at = packed->rest;
    uint32_t before;
    if (!read_size(&at, &before) || before != packed->last_size || !read_ziplist_data(&at, entry))
        return false;
    packed->last_size = (uint32_t)(packed->rest.size - at.size);
    packed->rest = at;
    return true;
}

/* ---- zipmaps ---- */

static bool read_zipmap_entry(struct packed *packed, struct packed_entry *entry)
{
    struct bytes at = packed->rest, unused;
    uint32_t size;
    uint8_t unused_size = 0;
    bool is_value = packed->count % 2 == 1;
    if (!read_size(&at, &size) || (is_value && !rdb_read_u8(&at, &unused_size)) ||
        !rdb_read_bytes(&at, size, &entry->text) || !rdb_read_bytes(&at, unused_size, &unused))
        return false;
    packed->rest = at;
    return true;
}

bool packed_next_entry(struct packed *packed, struct packed_entry *entry)
{
    bool is_read = packed->rest.size > 0;
    entry->is_integer = false;
    switch (packed->form) {
    case PACKED_LISTPACK:
        is_read = is_read && listpack_next(&packed->rest, entry);
        break;
    case PACKED_ZIPLIST:
        is_read = is_read && read_ziplist_entry(packed, entry);
        break;
    case PACKED_ZIPMAP:
        is_read = is_read && read_zipmap_entry(packed, entry);
        break;
    }
    packed->count += is_read;
    return is_read;
}

bool packed_next(struct packed *packed, struct buf *text)
{
    struct packed_entry entry;
    if (!packed_next_entry(packed, &entry))
        return false;
    buf_clear(text);
    if (entry.is_integer)
        rdb_set_text_to_int(text, entry.integer);
    else
        buf_append(text, entry.text);
    return true;
}

bool packed_is_at_end(const struct packed *packed)
{
    return packed->rest.size == 0 && packed->last_size == packed->last_at_end &&
           (packed->stated_count == PACKED_COUNT_UNKNOWN || packed->stated_count == packed->count);
}

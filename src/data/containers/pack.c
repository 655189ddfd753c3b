/* The format of packs and the functions that change them. K rows and the rows of streams contain
 * these bytes, so the format must never change. Its grammar is in fsm/store/FORMAT.md:
 *
 *   bytes := entry*
 *   entry := head data back
 *   head  := integer 0..127 | string of up to 63 | of up to 4095 bytes | of any size
 *          | integer in 1, 2, 3, 4 or 8 bytes | integer 128..4223
 *   back  := size of head and data, for iterating backwards
 *
 * Only the shortest encoding of an entry is valid. */
#include "data/containers/pack.h"

#include "base/util/endian.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "base/util/number.h"

enum {
    HEAD_STRING = 0x80,
    HEAD_STRING_12 = 0xc0,
    HEAD_STRING_32 = 0xd0,
    HEAD_INT_WIDE = 0xd0, /* 0xd0 + n: an integer of n bytes follows */
    HEAD_INT_12 = 0xe0,
    INT_12_FROM = 128,
    INT_12_TO = 128 + 4095,
    STRING_6_MAX = 63,
    STRING_12_MAX = 4095,
    HEAD_SIZE_MAX = 9,
    BACK_SIZE_MAX = 5,
    COPIED_SIZE_MAX = 8192, /* see reallocate */
    GROUPS_MAX = 256,       /* maximum number of groups for pack_reorder */
};

struct pack {
    uint32_t size; /* number of used bytes in data */
    uint32_t count;
    uint8_t data[];
};

_Static_assert(sizeof(struct pack) == PACK_HEAD_SIZE, "list nodes are sized with this constant");

/* A decoded entry. */
struct entry {
    bool is_int;
    int64_t number;
    struct bytes text;  /* valid if the entry is a string */
    uint32_t body_size; /* size of head and data */
    uint32_t size;      /* size of the whole entry */
};

/* ---- encoding ---- */

struct head {
    uint8_t bytes[HEAD_SIZE_MAX];
    uint32_t size;
};

static uint32_t size_of_back_field(uint32_t body_size)
{
    uint32_t size = 1;
    for (; body_size > 127; body_size >>= 7)
        size++;
    return size;
}

static void write_back_field(uint8_t *at, uint32_t body_size)
{
    uint32_t size = size_of_back_field(body_size);
    for (uint32_t i = 0; i < size; i++) {
        uint8_t more = i + 1 < size ? 0x80 : 0; /* 0x80: more bytes of the size precede this one */
        at[size - 1 - i] = (uint8_t)((body_size >> (7 * i) & 0x7f) | more);
    }
}

static uint32_t int_width(int64_t value)
{
    if (value >= INT8_MIN && value <= INT8_MAX)
        return 1;
    if (value >= INT16_MIN && value <= INT16_MAX)
        return 2;
    if (value >= -(1 << 23) && value < 1 << 23)
        return 3;
    return value >= INT32_MIN && value <= INT32_MAX ? 4 : 8;
}

/* A head is filled in place. Returning it would read single bytes as one word just after they were
 * written, which stalls the processor. */
static inline void encode_int_head(int64_t value, struct head *head)
{
    if (value >= 0 && value < INT_12_FROM) {
        head->bytes[0] = (uint8_t)value;
        head->size = 1;
    } else if (value >= INT_12_FROM && value <= INT_12_TO) {
        put_be16(head->bytes, (uint16_t)(HEAD_INT_12 << 8 | (value - INT_12_FROM)));
        head->size = 2;
    } else {
        uint32_t width = int_width(value);
        head->bytes[0] = (uint8_t)(HEAD_INT_WIDE | width);
        put_le64(head->bytes + 1, (uint64_t)value);
        head->size = 1 + width;
    }
}

static void encode_string_head(uint32_t size, struct head *head)
{
    if (size <= STRING_6_MAX) {
        head->bytes[0] = (uint8_t)(HEAD_STRING | size);
        head->size = 1;
    } else if (size <= STRING_12_MAX) {
        put_be16(head->bytes, (uint16_t)(HEAD_STRING_12 << 8 | size));
        head->size = 2;
    } else {
        head->bytes[0] = HEAD_STRING_32;
        put_le32(head->bytes + 1, size);
        head->size = 5;
    }
}

/* Encodes the head of an entry that contains `text`. Returns the bytes that follow the head: the
 * text itself, or nothing if the entry is stored as an integer. */
static inline struct bytes encode_head(struct bytes text, struct head *head)
{
    int64_t value;
    ASSERT(text.size <= PACK_ENTRY_MAX);
    if (text.size <= PACK_INT_TEXT_MAX && number_parse_i64(text, &value)) {
        encode_int_head(value, head);
        return bytes_of(NULL, 0);
    }
    encode_string_head((uint32_t)text.size, head);
    return text;
}

size_t pack_entry_size(struct bytes text)
{
    struct head head;
    struct bytes data = encode_head(text, &head);
    uint32_t body_size = head.size + (uint32_t)data.size;
    return body_size + size_of_back_field(body_size);
}

/* ---- decoding; `left` is the number of bytes from `at` to the end of the pack ---- */

static int64_t read_integer(const uint8_t *at, uint32_t width)
{
    uint64_t value = 0;
    for (uint32_t i = 0; i < width; i++)
        value |= (uint64_t)at[i] << (8 * i);
    uint32_t shift = 64 - 8 * width;
    return (int64_t)(value << shift) >> shift;
}

static inline __attribute__((always_inline)) bool decode_string(const uint8_t *at, size_t left,
                                                                uint32_t head_size, uint32_t size,
                                                                struct entry *entry)
{
    if (left < head_size || size > PACK_ENTRY_MAX || size > left - head_size)
        return false;
    *entry = (struct entry){.text = bytes_of(at + head_size, size), .body_size = head_size + size};
    return true;
}

static inline __attribute__((always_inline)) bool decode_body(const uint8_t *at, size_t left,
                                                              struct entry *entry)
{
    if (left < 1)
        return false;
    uint8_t head = at[0], low = head & 0x0f;
    if (head < HEAD_STRING) {
        *entry = (struct entry){.is_int = true, .number = head, .body_size = 1};
        return true;
    }
    if (head < HEAD_STRING_12)
        return decode_string(at, left, 1, head & STRING_6_MAX, entry);
    if (head < HEAD_STRING_32)
        return left >= 2 && decode_string(at, left, 2, (uint32_t)low << 8 | at[1], entry);
    if (head == HEAD_STRING_32)
        return left >= 5 && decode_string(at, left, 5, get_le32(at + 1), entry);
    if (head >= HEAD_INT_12) {
        *entry = (struct entry){.is_int = true, .body_size = 2};
        if (left >= 2)
            entry->number = INT_12_FROM + ((int64_t)low << 8 | at[1]);
        return left >= 2 && head < 0xf0;
    }
    bool is_width = (low >= 1 && low <= 4) || low == 8;
    if (!is_width || left < 1u + low)
        return false;
    *entry =
        (struct entry){.is_int = true, .number = read_integer(at + 1, low), .body_size = 1u + low};
    return true;
}

/* Inlining keeps the entry in registers, and omits the fields that the caller does not use. */
static inline __attribute__((always_inline)) struct entry entry_at(const struct pack *pack,
                                                                   pack_position at)
{
    struct entry entry = {0};
    ASSERT(at < pack->size);
    bool is_valid = decode_body(pack->data + at, pack->size - at, &entry);
    ASSERT(is_valid);
    entry.size = entry.body_size + size_of_back_field(entry.body_size);
    return entry;
}

/* Decodes the field `back` of an entry. The field ends before `end`. Returns the size of the head
 * and data of the entry, and sets *size to the size of the field `back` itself. */
static uint32_t read_back_field(const uint8_t *end, uint32_t *size)
{
    uint32_t body_size = 0, shift = 0;
    *size = 0;
    uint8_t byte;
    do {
        byte = end[-1 - (int)*size];
        body_size |= (uint32_t)(byte & 0x7f) << shift;
        shift += 7;
        (*size)++;
    } while ((byte & 0x80) != 0 && *size < BACK_SIZE_MAX);
    return body_size;
}

/* ---- the pack ---- */

/* Returns the size of the allocation of a pack whose entries have `size` bytes. It is always the
 * size class of the allocator, so most changes need not call the allocator, not even for the
 * size. */
static size_t allocation_size(size_t size)
{
    return mem_size_class(PACK_HEAD_SIZE + (size == 0 ? 1 : size));
}

struct pack *pack_new(void)
{
    struct pack *pack = mem_alloc(allocation_size(0));
    pack->size = pack->count = 0;
    return pack;
}

void pack_free(struct pack *pack)
{
    mem_free(pack);
}

struct pack *pack_copy(const struct pack *pack)
{
    struct pack *copy = mem_alloc(allocation_size(pack->size));
    memcpy(copy, pack, sizeof(*copy) + pack->size);
    return copy;
}

uint32_t pack_count(const struct pack *pack)
{
    return pack->count;
}

size_t pack_size(const struct pack *pack)
{
    return pack->size;
}

size_t pack_memory(const struct pack *pack)
{
    return allocation_size(pack->size);
}

pack_position pack_first(const struct pack *pack)
{
    return pack->size == 0 ? PACK_END : 0;
}

pack_position pack_last(const struct pack *pack)
{
    return pack_prev(pack, PACK_END);
}

pack_position pack_next(const struct pack *pack, pack_position at)
{
    at += entry_at(pack, at).size;
    return at == pack->size ? PACK_END : at;
}

pack_position pack_prev(const struct pack *pack, pack_position at)
{
    if (at == PACK_END)
        at = pack->size;
    if (at == 0)
        return PACK_END;
    uint32_t size;
    uint32_t body_size = read_back_field(pack->data + at, &size);
    ASSERT(body_size + size <= at);
    return at - body_size - size;
}

pack_position pack_at(const struct pack *pack, int64_t index)
{
    int64_t count = pack->count;
    if (index < 0)
        index += count;
    if (index < 0 || index >= count)
        return PACK_END;
    pack_position at;
    if (index < count / 2) {
        for (at = 0; index > 0; index--)
            at = pack_next(pack, at);
    } else {
        at = pack_last(pack);
        for (index = count - 1 - index; index > 0; index--)
            at = pack_prev(pack, at);
    }
    return at;
}

struct bytes pack_get(const struct pack *pack, pack_position at, char *scratch)
{
    struct entry entry = entry_at(pack, at);
    if (!entry.is_int)
        return entry.text;
    return bytes_of(scratch, number_format_i64(scratch, entry.number));
}

bool pack_get_int(const struct pack *pack, pack_position at, int64_t *value)
{
    struct entry entry = entry_at(pack, at);
    if (entry.is_int)
        *value = entry.number;
    return entry.is_int;
}

bool pack_entry_equals(const struct pack *pack, pack_position at, struct bytes text)
{
    struct entry entry = entry_at(pack, at);
    int64_t value;
    if (!entry.is_int)
        return bytes_equal(entry.text, text);
    return text.size <= PACK_INT_TEXT_MAX && number_parse_i64(text, &value) &&
           value == entry.number;
}

/* Encodes the text once and then compares it with the encoded entries. This is correct because
 * equal texts have equal encodings. */
pack_position pack_find(const struct pack *pack, pack_position from, struct bytes text,
                        uint32_t skip)
{
    if (text.size > PACK_ENTRY_MAX)
        return PACK_END; /* no entry can be so long, but clients may search for any text */
    struct head head;
    struct bytes data = encode_head(text, &head);
    uint32_t body_size = head.size + (uint32_t)data.size, skipped = skip;
    pack_position at = from == PACK_END ? pack->size : from;
    while (at < pack->size) {
        struct entry entry = entry_at(pack, at);
        const uint8_t *body = pack->data + at;
        if (skipped == skip && entry.body_size == body_size && body[0] == head.bytes[0] &&
            memcmp(body, head.bytes, head.size) == 0 &&
            (data.size == 0 || memcmp(body + head.size, data.data, data.size) == 0))
            return at;
        skipped = skipped == skip ? 0 : skipped + 1;
        at += entry.size;
    }
    return PACK_END;
}

/* ---- changing ---- */

/* Moves a pack to an allocation of another size class. jemalloc must copy a small allocation
 * anyway, and its realloc needs three times the instructions of malloc and free. */
static struct pack *reallocate(struct pack *pack, size_t room)
{
    if (room > COPIED_SIZE_MAX)
        return mem_realloc(pack, room);
    struct pack *moved = memcpy(mem_alloc(room), pack, sizeof(*pack) + pack->size);
    mem_free(pack);
    return moved;
}

/* Changes the size of the range that begins at offset `at` from `old` to `fresh` bytes, and moves
 * the bytes after it. The caller then writes the range. */
static struct pack *resize_range(struct pack *pack, uint32_t at, uint32_t old, uint32_t fresh)
{
    uint32_t size = pack->size - old + fresh;
    ASSERT(size <= PACK_SIZE_MAX && at + old <= pack->size);
    size_t room = allocation_size(pack->size), needed = allocation_size(size);
    if (needed > room)
        pack = reallocate(pack, needed);
    if (at + old < pack->size)
        memmove(pack->data + at + fresh, pack->data + at + old, pack->size - at - old);
    pack->size = size;
    return needed < room ? reallocate(pack, needed) : pack;
}

static uint32_t encoded_size(const struct head *head, struct bytes data)
{
    uint32_t body_size = head->size + (uint32_t)data.size;
    return body_size + size_of_back_field(body_size);
}

/* Writes the encoded_size bytes of an entry. `data` follows the head. */
static inline void put_entry(uint8_t *to, const struct head *head, struct bytes data)
{
    ASSERT(head->size <= HEAD_SIZE_MAX);
    uint32_t body_size = head->size + (uint32_t)data.size;
    to[0] = head->bytes[0];
    if (head->size > 1)
        memcpy(to + 1, head->bytes + 1, head->size - 1);
    if (data.size > 0)
        memcpy(to + head->size, data.data, data.size);
    write_back_field(to + body_size, body_size);
}

/* Writes an entry at offset `at`, in place of `old` bytes. If `old` is 0, inserts the entry
 * there. */
static struct pack *write_encoded(struct pack *pack, uint32_t at, uint32_t old,
                                  const struct head *head, struct bytes data)
{
    pack = resize_range(pack, at, old, encoded_size(head, data));
    put_entry(pack->data + at, head, data);
    return pack;
}

static struct pack *write_entry(struct pack *pack, uint32_t at, uint32_t old, struct bytes text)
{
    struct head head;
    struct bytes data = encode_head(text, &head);
    return write_encoded(pack, at, old, &head, data);
}

struct pack *pack_insert(struct pack *pack, pack_position at, struct bytes text)
{
    ASSERT(at == PACK_END || at <= pack->size);
    pack = write_entry(pack, at == PACK_END ? pack->size : at, 0, text);
    pack->count++;
    return pack;
}

struct pack *pack_append(struct pack *pack, struct bytes text)
{
    return pack_insert(pack, PACK_END, text);
}

struct pack *pack_append_integer(struct pack *pack, int64_t value)
{
    struct head head;
    encode_int_head(value, &head);
    pack = write_encoded(pack, pack->size, 0, &head, bytes_of(NULL, 0));
    pack->count++;
    return pack;
}

struct pack *pack_prepend(struct pack *pack, struct bytes text)
{
    return pack_insert(pack, 0, text);
}

struct pack *pack_replace(struct pack *pack, pack_position at, struct bytes text)
{
    return write_entry(pack, at, entry_at(pack, at).size, text);
}

struct pack *pack_remove(struct pack *pack, pack_position at, uint32_t count)
{
    if (at == PACK_END)
        return pack;
    uint32_t end = at;
    for (; count > 0 && end < pack->size; count--) {
        end += entry_at(pack, end).size;
        pack->count--;
    }
    return resize_range(pack, at, end - at, 0);
}

pack_position pack_at_or_end(const struct pack *pack, pack_position at)
{
    return at < pack->size ? at : PACK_END;
}

struct pack *pack_reorder(struct pack *pack, uint32_t stride, const uint8_t *places)
{
    ASSERT(stride > 0);
    struct bytes groups[GROUPS_MAX];
    uint32_t count = pack->count / stride, at = 0;
    ASSERT(count <= GROUPS_MAX && count * stride == pack->count);
    for (uint32_t i = 0; i < count; i++) {
        uint32_t from = at;
        for (uint32_t left = stride; left > 0; left--)
            at += entry_at(pack, at).size;
        groups[places[i]] = bytes_of(pack->data + from, at - from);
    }
    struct pack *reordered = mem_alloc(allocation_size(pack->size));
    reordered->count = pack->count;
    reordered->size = 0;
    for (uint32_t i = 0; i < count; i++) {
        memcpy(reordered->data + reordered->size, groups[i].data, groups[i].size);
        reordered->size += (uint32_t)groups[i].size;
    }
    ASSERT(reordered->size == pack->size);
    pack_free(pack);
    return reordered;
}

struct pack *pack_split(struct pack **pack, pack_position at)
{
    struct pack *first = *pack;
    uint32_t from = at == PACK_END ? first->size : at, size = first->size - from;
    struct pack *second = mem_alloc(allocation_size(size));
    second->size = size;
    second->count = 0;
    if (size > 0)
        memcpy(second->data, first->data + from, size);
    for (uint32_t i = 0; i < size; i += entry_at(second, i).size)
        second->count++;
    first->count -= second->count;
    *pack = resize_range(first, from, size, 0);
    return second;
}

/* ---- conversion to and from bytes ---- */

struct bytes pack_bytes(const struct pack *pack)
{
    return bytes_of(pack->data, pack->size);
}

/* Returns true if the entry has the shortest encoding of its text, which is the only valid one. */
static bool is_canonical(const uint8_t *at, const struct entry *entry)
{
    struct head head;
    if (entry->is_int)
        encode_int_head(entry->number, &head);
    else
        (void)encode_head(entry->text, &head);
    return memcmp(at, head.bytes, head.size) == 0;
}

static bool decode_and_check(const uint8_t *at, size_t left, struct entry *entry)
{
    if (!decode_body(at, left, entry))
        return false;
    entry->size = entry->body_size + size_of_back_field(entry->body_size);
    uint8_t back[BACK_SIZE_MAX];
    write_back_field(back, entry->body_size);
    return entry->size <= left && is_canonical(at, entry) &&
           memcmp(at + entry->body_size, back, entry->size - entry->body_size) == 0;
}

bool pack_bytes_are_valid(struct bytes bytes, uint32_t count)
{
    if (bytes.size > PACK_SIZE_MAX)
        return false;
    uint32_t seen = 0;
    for (size_t at = 0; at < bytes.size; seen++) {
        struct entry entry;
        if (!decode_and_check(bytes.data + at, bytes.size - at, &entry))
            return false;
        at += entry.size;
    }
    return seen == count;
}

void pack_bytes_append(struct buf *bytes, struct bytes text)
{
    struct head head;
    struct bytes data = encode_head(text, &head);
    put_entry(buf_extend(bytes, encoded_size(&head, data)), &head, data);
}

void pack_bytes_append_integer(struct buf *bytes, int64_t value)
{
    struct head head;
    struct bytes data = bytes_of(NULL, 0);
    encode_int_head(value, &head);
    put_entry(buf_extend(bytes, encoded_size(&head, data)), &head, data);
}

struct bytes pack_bytes_take(struct bytes *bytes, char *scratch)
{
    struct entry entry = {0};
    bool is_valid = decode_body(bytes->data, bytes->size, &entry);
    size_t size = entry.body_size + size_of_back_field(entry.body_size);
    ASSERT(is_valid && size <= bytes->size);
    *bytes = bytes_of(bytes->data + size, bytes->size - size);
    return entry.is_int ? bytes_of(scratch, number_format_i64(scratch, entry.number)) : entry.text;
}

struct pack *pack_from_bytes(struct bytes bytes, uint32_t count)
{
    return pack_bytes_are_valid(bytes, count) ? pack_from_valid_bytes(bytes, count) : NULL;
}

struct pack *pack_from_valid_bytes(struct bytes bytes, uint32_t count)
{
    ASSERT(bytes.size <= PACK_SIZE_MAX);
    struct pack *pack = mem_alloc(allocation_size(bytes.size));
    pack->size = (uint32_t)bytes.size;
    pack->count = count;
    if (bytes.size > 0)
        memcpy(pack->data, bytes.data, bytes.size);
    return pack;
}

/* A Bloom filter saves nearly all searches. It has the encoded entries, because equal texts have
 * equal encodings. */
bool pack_has_distinct_entries(const struct pack *pack, uint32_t skip)
{
    uint64_t filter[128] = {0};
    char scratch[PACK_INT_TEXT_MAX];
    for (pack_position at = 0; at < pack->size;) {
        uint32_t size = entry_at(pack, at).size;
        uint64_t hash = hash_bytes(bytes_of(pack->data + at, size), 0);
        uint64_t *word = &filter[(hash >> 12) % COUNT_OF(filter)];
        uint64_t bits = (uint64_t)1 << (hash & 63) | (uint64_t)1 << (hash >> 6 & 63);
        if ((*word & bits) == bits && pack_find(pack, 0, pack_get(pack, at, scratch), skip) != at)
            return false;
        *word |= bits;
        at += size;
        for (uint32_t i = 0; i < skip && at < pack->size; i++)
            at += entry_at(pack, at).size;
    }
    return true;
}

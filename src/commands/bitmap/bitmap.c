/* SETBIT, GETBIT, BITCOUNT, BITPOS, BITOP. As in Redis 7.2 and later, invalid arguments are
 * reported before the key is looked up. */
#include <limits.h>

#include "base/util/mem.h"
#include "base/util/number.h"
#include "commands/bitmap/bitmap_commands.h"
#include "commands/core/call.h"
#include "commands/string/string_commands.h"
#include "commands/string/string_parts.h"
#include "data/string/bits.h"

bool bitmap_parse_offset(struct call *c, int position, unsigned step, uint64_t *offset)
{
    struct bytes text = c->argv[position];
    bool counts_steps = step > 0 && text.size > 0 && text.data[0] == '#';
    int64_t value = 0;
    if (counts_steps)
        text = bytes_of(text.data + 1, text.size - 1);
    bool is_valid = number_parse_i64(text, &value) && value >= 0 &&
                    (!counts_steps || !__builtin_mul_overflow(value, (int64_t)step, &value));
    uint64_t configured = c->env->limits.string_size_max;
    uint64_t size_max = configured < STRING_SIZE_MAX ? configured : STRING_SIZE_MAX;
    if (!is_valid || (uint64_t)value / 8 >= size_max) {
        call_error(c, "ERR bit offset is not an integer or out of range");
        return false;
    }
    *offset = (uint64_t)value;
    return true;
}

/* ---- single bits ---- */

/* Returns the byte that contains the bit at this offset. */
static uint8_t read_byte(const struct object *object, uint64_t offset)
{
    uint8_t byte;
    string_copy_part(object, (size_t)(offset / 8), 1, &byte);
    return byte;
}

static uint8_t mask_of(uint64_t offset)
{
    return (uint8_t)(0x80 >> offset % 8);
}

void bitmap_getbit(struct call *c)
{
    uint64_t offset;
    struct object *object;
    if (bitmap_parse_offset(c, 2, 0, &offset) && call_find_string(c, c->argv[1], &object))
        reply_int(&c->reply, (read_byte(object, offset) & mask_of(offset)) != 0);
}

/* Writes only the byte with the bit, so that the log entry contains only one chunk of a long
 * string. */
static void write_byte(struct call *c, uint64_t offset, uint8_t byte, bool exists)
{
    if (!exists)
        call_set_string(c, c->argv[1], bytes_of(NULL, 0), CALL_NO_EXPIRE);
    call_write_string(c, c->argv[1], (size_t)(offset / 8), bytes_of(&byte, 1));
    call_notify(c, '$', "setbit", c->argv[1]);
}

void bitmap_setbit(struct call *c)
{
    uint64_t offset;
    int64_t bit;
    struct object *object;
    if (!bitmap_parse_offset(c, 2, 0, &offset) ||
        !call_parse_int_range(c, 3, 0, 1, &bit, "ERR bit is not an integer or out of range"))
        return;
    if (!call_find_string(c, c->argv[1], &object))
        return;
    uint64_t size = string_size(object), needed = offset / 8 + 1;
    if (!string_check_part_size(c, size, needed > size ? needed : size, 1))
        return;
    uint8_t old = read_byte(object, offset), mask = mask_of(offset);
    uint8_t byte = (uint8_t)(bit == 1 ? old | mask : old & ~mask);
    /* An unchanged string does not count as a change for WATCH. */
    if (needed > size || byte != old)
        write_byte(c, offset, byte, object != NULL);
    reply_int(&c->reply, (old & mask) != 0);
}

/* ---- counting and searching ---- */

/* The arguments start and end of BITCOUNT and BITPOS, in bytes or bits. Negative values count from
 * the end of the string. */
struct span {
    int64_t start, end;
    bool has_start, has_end;
    bool in_bits;
};

static bool parse_unit(struct call *c, int at, struct span *span)
{
    span->in_bits = call_is_word(c, at, "BIT");
    if (at >= c->argc || span->in_bits || call_is_word(c, at, "BYTE"))
        return true;
    call_error_syntax(c);
    return false;
}

/* Parses start, end and unit from argument `at` on. If one is invalid, replies an error and returns
 * false. If both unit and end are invalid, BITPOS reports the unit and BITCOUNT the end, as in
 * Redis. */
static bool parse_span(struct call *c, int at, bool is_unit_first, struct span *span)
{
    *span = (struct span){.start = 0, .end = -1, .has_start = at < c->argc};
    span->has_end = at + 1 < c->argc;
    if (c->argc > at + 3) {
        call_error_syntax(c);
        return false;
    }
    if (span->has_start && !call_parse_int(c, at, &span->start))
        return false;
    if (is_unit_first && !parse_unit(c, at + 2, span))
        return false;
    if (span->has_end && !call_parse_int(c, at + 1, &span->end))
        return false;
    return is_unit_first || parse_unit(c, at + 2, span);
}

static int64_t clamp_index(int64_t position, int64_t count)
{
    if (position >= 0)
        return position;
    return position < -count ? 0 : count + position;
}

/* Converts the arguments start and end to a range of bits in a string of `size` bytes. If the range
 * is empty, `from` is larger than `to`. */
static struct bit_range span_to_bits(const struct span *span, size_t size)
{
    int64_t count = (int64_t)size * (span->in_bits ? 8 : 1);
    int64_t start = clamp_index(span->start, count), end = clamp_index(span->end, count);
    if (end >= count)
        end = count - 1;
    if (start > end || count == 0)
        return (struct bit_range){1, 0};
    if (span->in_bits)
        return (struct bit_range){(uint64_t)start, (uint64_t)end};
    return (struct bit_range){(uint64_t)start * 8, (uint64_t)end * 8 + 7};
}

/* Some bytes of a string, with the bits of a range that they contain. */
struct piece {
    struct bytes bytes;
    uint64_t offset;        /* of its first bit in the string */
    struct bit_range range; /* relative to `bytes` */
    char scratch[STRING_INT_TEXT_MAX];
};

/* Reads the first piece of the range, and removes it from the range. Returns false if the range is
 * empty, or if a page fault has failed. */
static bool take_piece(const struct object *object, struct bit_range *rest, struct piece *piece)
{
    if (rest->from > rest->to)
        return false;
    size_t from = (size_t)(rest->from / 8), to = (size_t)(rest->to / 8) + 1;
    piece->bytes = string_scan_part(object, from, to, piece->scratch);
    piece->offset = (uint64_t)from * 8;
    uint64_t end = piece->offset + (uint64_t)piece->bytes.size * 8;
    piece->range = (struct bit_range){rest->from - piece->offset,
                                      (rest->to < end ? rest->to : end - 1) - piece->offset};
    rest->from = end;
    return piece->bytes.size > 0;
}

void bitmap_bitcount(struct call *c)
{
    struct span span;
    struct object *object;
    if (!parse_span(c, 2, false, &span) || !call_find_string(c, c->argv[1], &object))
        return;
    struct bit_range range = span_to_bits(&span, string_size(object));
    if (span.start < 0 && span.end < 0 &&
        span.start > span.end) /* otherwise clamping could make start and end equal */
        range = (struct bit_range){1, 0};
    if (range.from <= range.to && !call_expect_bytes(c, (range.to - range.from) / 8 + 1))
        return;
    uint64_t count = 0;
    for (struct piece piece; take_piece(object, &range, &piece);)
        count += bits_count_range(piece.bytes, piece.range);
    reply_int(&c->reply, (int64_t)count);
}

static bool find_bit(const struct object *object, struct bit_range range, bool bit,
                     uint64_t *position)
{
    for (struct piece piece; take_piece(object, &range, &piece);) {
        if (!bits_find(piece.bytes, piece.range, bit, position))
            continue;
        *position += piece.offset;
        return true;
    }
    return false;
}

/* Replies the position of the first bit with the given value. If BITPOS searches for a 0 and has no
 * argument `end`, the string is treated as if zeros followed it. */
void bitmap_bitpos(struct call *c)
{
    int64_t bit;
    struct span span;
    struct object *object;
    uint64_t position;
    if (!call_parse_int(c, 2, &bit))
        return;
    if (bit != 0 && bit != 1) {
        call_error(c, "ERR The bit argument must be 1 or 0.");
        return;
    }
    if (!parse_span(c, 3, true, &span) || !call_find_string(c, c->argv[1], &object))
        return;
    size_t size = string_size(object);
    struct bit_range range = span_to_bits(&span, size);
    if (object == NULL)
        reply_int(&c->reply, bit == 0 ? 0 : -1);
    else if (find_bit(object, range, bit == 1, &position))
        reply_int(&c->reply, (int64_t)position);
    else if (bit == 0 && !span.has_end && range.from <= range.to)
        reply_int(&c->reply, (int64_t)size * 8);
    else
        reply_int(&c->reply, -1);
}

/* ---- BITOP ---- */

/* Parses the operation and checks the number of sources. If one is invalid, replies an error and
 * returns false. */
static bool parse_operation(struct call *c, enum bits_operation *operation)
{
    static const struct {
        const char *word;
        enum bits_operation operation;
        int sources_min, sources_max;
    } words[] = {
        {"AND", BITS_AND, 1, INT_MAX},     {"OR", BITS_OR, 1, INT_MAX},
        {"XOR", BITS_XOR, 1, INT_MAX},     {"NOT", BITS_NOT, 1, 1},
        {"DIFF", BITS_DIFF, 2, INT_MAX},   {"DIFF1", BITS_DIFF1, 2, INT_MAX},
        {"ANDOR", BITS_ANDOR, 2, INT_MAX}, {"ONE", BITS_ONE, 1, INT_MAX},
    };
    int count = c->argc - 3;
    for (size_t i = 0; i < COUNT_OF(words); i++) {
        if (!call_is_word(c, 1, words[i].word))
            continue;
        *operation = words[i].operation;
        if (count < words[i].sources_min || count > words[i].sources_max)
            call_error(c, "ERR BITOP %s must be called with %s.", words[i].word,
                       count > words[i].sources_max ? "a single source key"
                                                    : "at least two source keys");
        return !c->has_failed;
    }
    call_error_syntax(c);
    return false;
}

/* Checks that all sources are strings. If one is not, replies an error and returns false. This
 * first lookup also deletes expired keys. So the second lookup, in read_sources, changes nothing,
 * and the values that it finds do not move. */
static bool check_sources_are_strings(struct call *c)
{
    struct object *object;
    for (int i = 3; i < c->argc; i++) {
        if (!call_find_string(c, c->argv[i], &object))
            return false;
    }
    return true;
}

static struct bytes string_bytes_or_empty(const struct object *object, char *scratch)
{
    return object == NULL ? bytes_of(NULL, 0) : string_value(object, scratch);
}

/* Finds the bytes of all sources and returns the size of the longest one. A string that is stored
 * as an integer is converted to text in the source's own scratch buffer. */
static size_t read_sources(struct call *c, struct bytes *sources,
                           char (*scratch)[STRING_INT_TEXT_MAX])
{
    size_t longest = 0;
    for (int i = 3; i < c->argc; i++) {
        struct bytes value = string_bytes_or_empty(call_find_again(c, c->argv[i]), scratch[i - 3]);
        sources[i - 3] = value;
        longest = value.size > longest ? value.size : longest;
    }
    return longest;
}

static void store_result(struct call *c, struct bytes result)
{
    struct bytes key = c->argv[2];
    if (result.size > 0) {
        call_set_string(c, key, result, CALL_NO_EXPIRE);
        call_notify_overwrite(c, key);
        call_notify(c, '$', "set", key);
    } else if (call_delete(c, key)) {
        call_notify(c, 'g', "del", key);
    }
}

void bitmap_bitop(struct call *c)
{
    enum bits_operation operation;
    if (!parse_operation(c, &operation) || !check_sources_are_strings(c))
        return;
    size_t count = (size_t)c->argc - 3;
    struct bytes *sources = mem_alloc(count * sizeof(*sources));
    char(*scratch)[STRING_INT_TEXT_MAX] = mem_alloc(count * sizeof(*scratch));
    struct buf result = {0};
    size_t size = read_sources(c, sources, scratch);
    if (call_check_entry_size(c, c->argv[2].size + size) && call_expect_bytes(c, size * count)) {
        if (size > 0)
            bits_combine(operation, sources, count, buf_extend(&result, size), size);
        store_result(c, buf_bytes(&result));
        reply_int(&c->reply, (int64_t)size);
    }
    buf_free(&result);
    mem_free(scratch);
    mem_free(sources);
}

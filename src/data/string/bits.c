/* Functions that count, find and combine bits, and that read and write integers at any bit offset.
 * Strings may have 512 MB, so all loops over a string handle at least 8 bytes at a time. */
#include "data/string/bits.h"

#include "base/util/endian.h"
#include "base/util/mem.h"

enum { WORD_SIZE = 8, WORD_BITS = 64, BLOCK_WORDS = 16 };

/* ---- counting ---- */

static uint64_t popcount(uint64_t word)
{
    word -= word >> 1 & 0x5555555555555555;
    word = (word & 0x3333333333333333) + (word >> 2 & 0x3333333333333333);
    word = (word + (word >> 4)) & 0x0f0f0f0f0f0f0f0f;
    return word * 0x0101010101010101 >> 56;
}

/* Adds the bits of three words (*sum, a and b) at each of the 64 bit positions. Each of these 64
 * sums is between 0 and 3, so it has two bits. Stores the low bits of the sums in *sum and returns
 * their high bits. */
static uint64_t add_three_words(uint64_t *sum, uint64_t a, uint64_t b)
{
    uint64_t half = *sum ^ a;
    uint64_t carry = (*sum & a) | (half & b);
    *sum = half ^ b;
    return carry;
}

/* The state of a count of set bits, after the method of Harley and Seal (Hacker's Delight, 5-1).
 * The method needs one call of popcount for sixteen words. The processor's own popcnt instruction
 * would not be twice as fast. */
struct columns {
    uint64_t ones, twos, fours, eights;
};

static uint64_t add_four_words(struct columns *c, const uint64_t *words)
{
    uint64_t first = add_three_words(&c->ones, words[0], words[1]);
    uint64_t second = add_three_words(&c->ones, words[2], words[3]);
    return add_three_words(&c->twos, first, second);
}

/* Counts the set bits of sixteen words at each of the 64 bit positions, and adds these numbers to
 * the columns. Returns the carries: each set bit of the result stands for sixteen counted bits. */
static uint64_t add_sixteen_words(struct columns *c, const uint8_t *data)
{
    uint64_t words[BLOCK_WORDS];
    memcpy(words, data, sizeof(words));
    uint64_t a = add_four_words(c, words), b = add_four_words(c, words + 4);
    uint64_t first = add_three_words(&c->fours, a, b);
    a = add_four_words(c, words + 8);
    b = add_four_words(c, words + 12);
    uint64_t second = add_three_words(&c->fours, a, b);
    return add_three_words(&c->eights, first, second);
}

uint64_t bits_count(struct bytes bytes)
{
    const uint8_t *data = bytes.data;
    size_t size = bytes.size;
    struct columns c = {0, 0, 0, 0};
    uint64_t count = 0;
    for (; size >= BLOCK_WORDS * WORD_SIZE; size -= BLOCK_WORDS * WORD_SIZE) {
        count += 16 * popcount(add_sixteen_words(&c, data));
        data += BLOCK_WORDS * WORD_SIZE;
    }
    count +=
        popcount(c.ones) + 2 * popcount(c.twos) + 4 * popcount(c.fours) + 8 * popcount(c.eights);
    while (size > 0) {
        uint64_t word = 0;
        size_t taken = size < WORD_SIZE ? size : WORD_SIZE;
        memcpy(&word, data, taken);
        count += popcount(word);
        data += taken;
        size -= taken;
    }
    return count;
}

static void check_range(struct bytes bytes, struct bit_range range)
{
    ASSERT(range.from <= range.to && range.to / 8 < bytes.size);
}

/* mask_before_range returns a mask for the first byte of the range: the bits that lie before the
 * range. mask_after_range returns a mask for the last byte: the bits that lie after the range. */
static uint8_t mask_before_range(struct bit_range range)
{
    return (uint8_t)(0xff00 >> range.from % 8);
}

static uint8_t mask_after_range(struct bit_range range)
{
    return (uint8_t)(0x7f >> range.to % 8);
}

uint64_t bits_count_range(struct bytes bytes, struct bit_range range)
{
    if (range.from > range.to)
        return 0;
    check_range(bytes, range);
    size_t first = (size_t)(range.from / 8), last = (size_t)(range.to / 8);
    uint64_t count = bits_count(bytes_of(bytes.data + first, last - first + 1));
    return count - popcount(bytes.data[first] & mask_before_range(range)) -
           popcount(bytes.data[last] & mask_after_range(range));
}

/* ---- finding ---- */

/* If `flip` is 0, returns the index of the first set bit. If `flip` is UINT64_MAX, returns the
 * index of the first clear bit. Returns size * 8 if there is no such bit. */
static uint64_t find_first_set(const uint8_t *data, size_t size, uint64_t flip)
{
    size_t at = 0;
    for (; size - at >= WORD_SIZE; at += WORD_SIZE) {
        uint64_t word = get_be64(data + at) ^ flip;
        if (word != 0)
            return (uint64_t)at * 8 + (uint64_t)__builtin_clzll(word);
    }
    for (; at < size; at++) {
        uint32_t byte = data[at] ^ (flip & 0xff);
        if (byte != 0)
            return (uint64_t)at * 8 + (uint64_t)__builtin_clz(byte) - 24;
    }
    return (uint64_t)size * 8;
}

bool bits_find(struct bytes bytes, struct bit_range range, bool bit, uint64_t *position)
{
    if (range.from > range.to)
        return false;
    check_range(bytes, range);
    uint64_t flip = bit ? 0 : UINT64_MAX;
    uint64_t first = range.from / 8, last = range.to / 8;
    uint32_t byte =
        (bytes.data[first] ^ (flip & 0xff)) & (uint32_t)~mask_before_range(range) & 0xff;
    uint64_t found;
    if (byte != 0)
        found = first * 8 + (uint64_t)__builtin_clz(byte) - 24;
    else
        found =
            (first + 1) * 8 + find_first_set(bytes.data + first + 1, (size_t)(last - first), flip);
    if (found > range.to)
        return false;
    *position = found;
    return true;
}

/* ---- combining ---- */

typedef void combine_fn(uint8_t *out, const uint8_t *source, size_t size);

/* These functions are plain loops over bytes, because compilers turn them into vector
 * instructions. */
static void combine_and(uint8_t *restrict out, const uint8_t *restrict source, size_t size)
{
    for (size_t i = 0; i < size; i++)
        out[i] &= source[i];
}

static void combine_or(uint8_t *restrict out, const uint8_t *restrict source, size_t size)
{
    for (size_t i = 0; i < size; i++)
        out[i] |= source[i];
}

static void combine_xor(uint8_t *restrict out, const uint8_t *restrict source, size_t size)
{
    for (size_t i = 0; i < size; i++)
        out[i] ^= source[i];
}

static void invert_bytes(uint8_t *out, size_t size)
{
    for (size_t i = 0; i < size; i++)
        out[i] = (uint8_t)~out[i];
}

static void copy_with_zeros(struct bytes source, uint8_t *out, size_t size)
{
    ASSERT(source.size <= size);
    if (source.size > 0)
        memcpy(out, source.data, source.size);
    memset(out + source.size, 0, size - source.size);
}

static void combine_with_source(enum bits_operation operation, struct bytes source, uint8_t *out,
                                size_t size)
{
    ASSERT(source.size <= size);
    if (operation == BITS_AND) {
        combine_and(out, source.data, source.size);
        memset(out + source.size, 0, size - source.size);
    } else if (operation == BITS_OR) {
        combine_or(out, source.data, source.size);
    } else {
        ASSERT(operation == BITS_XOR);
        combine_xor(out, source.data, source.size);
    }
}

static void combine_all(enum bits_operation operation, const struct bytes *sources, size_t count,
                        uint8_t *out, size_t size)
{
    copy_with_zeros(sources[0], out, size);
    for (size_t i = 1; i < count; i++)
        combine_with_source(operation, sources[i], out, size);
}

/* Compares the first source with the union of all others. */
static void combine_with_others(enum bits_operation operation, const struct bytes *sources,
                                size_t count, uint8_t *out, size_t size)
{
    ASSERT(count >= 2);
    combine_all(BITS_OR, sources + 1, count - 1, out, size);
    if (operation == BITS_DIFF)
        invert_bytes(out, size);
    if (operation != BITS_DIFF1) {
        combine_with_source(BITS_AND, sources[0], out, size);
        return;
    }
    for (size_t i = 0; i < sources[0].size; i++)
        out[i] &= (uint8_t)~sources[0].data[i];
}

static void find_bits_of_one_source(const struct bytes *sources, size_t count, uint8_t *out,
                                    size_t size)
{
    uint8_t *repeated = mem_zero(size);
    copy_with_zeros(sources[0], out, size);
    for (size_t i = 1; i < count; i++) {
        ASSERT(sources[i].size <= size);
        for (size_t at = 0; at < sources[i].size; at++)
            repeated[at] |= out[at] & sources[i].data[at];
        combine_or(out, sources[i].data, sources[i].size);
    }
    for (size_t at = 0; at < size; at++)
        out[at] &= (uint8_t)~repeated[at];
    mem_free(repeated);
}

void bits_combine(enum bits_operation operation, const struct bytes *sources, size_t count,
                  uint8_t *out, size_t size)
{
    ASSERT(count > 0 && size > 0);
    switch (operation) {
    case BITS_AND:
    case BITS_OR:
    case BITS_XOR:
        combine_all(operation, sources, count, out, size);
        return;
    case BITS_NOT:
        ASSERT(count == 1);
        copy_with_zeros(sources[0], out, size);
        invert_bytes(out, size);
        return;
    case BITS_DIFF:
    case BITS_DIFF1:
    case BITS_ANDOR:
        combine_with_others(operation, sources, count, out, size);
        return;
    case BITS_ONE:
        find_bits_of_one_source(sources, count, out, size);
        return;
    }
    UNREACHABLE();
}

/* ---- integers at any bit offset ---- */

static uint64_t low_bits_mask(uint8_t width)
{
    return width == WORD_BITS ? UINT64_MAX : (1ULL << width) - 1;
}

/* Converts the low bits of value to an integer with the field's width and sign. */
static int64_t truncate_to_field(struct bit_field field, uint64_t value)
{
    value &= low_bits_mask(field.width);
    if (field.is_signed && (value >> (field.width - 1) & 1) != 0)
        value |= ~low_bits_mask(field.width);
    return (int64_t)value;
}

/* Returns the 64 bits that begin at bit `skip` (0 to 7) of the window. */
static uint64_t word_at_bit(const uint8_t window[BIT_FIELD_BYTES_MAX], unsigned skip)
{
    uint64_t word = get_be64(window);
    return skip == 0 ? word : word << skip | window[WORD_SIZE] >> (8 - skip);
}

int64_t bit_field_get(struct bytes bytes, struct bit_field field)
{
    ASSERT(field.width >= 1 && field.width <= WORD_BITS - !field.is_signed);
    uint8_t window[BIT_FIELD_BYTES_MAX] = {0};
    uint64_t first = field.offset / 8;
    if (first < bytes.size) {
        size_t rest = bytes.size - (size_t)first;
        memcpy(window, bytes.data + first, rest < sizeof(window) ? rest : sizeof(window));
    }
    uint64_t word = word_at_bit(window, (unsigned)(field.offset % 8));
    return truncate_to_field(field, word >> (WORD_BITS - field.width));
}

void bit_field_put(uint8_t *bytes, struct bit_field field, int64_t value)
{
    ASSERT(field.width >= 1 && field.width <= WORD_BITS);
    for (unsigned i = 0; i < field.width; i++) {
        unsigned at = (unsigned)(field.offset % 8) + i;
        uint8_t bit = (uint8_t)(0x80 >> at % 8);
        bool is_set = ((uint64_t)value >> (field.width - 1 - i) & 1) != 0;
        bytes[at / 8] = (uint8_t)(is_set ? bytes[at / 8] | bit : bytes[at / 8] & ~bit);
    }
}

/* Adds `increment` to the value of a signed field. If the sum fits into the field, returns 0 and
 * stores it in *result. Returns -1 if the sum is too low, or 1 if it is too high. */
static int add_signed(struct bit_field field, int64_t value, int64_t increment, int64_t *result)
{
    int64_t max = (int64_t)(low_bits_mask(field.width) >> 1), min = -max - 1;
    if (__builtin_add_overflow(value, increment, result))
        return increment > 0 ? 1 : -1;
    return (*result > max) - (*result < min);
}

static int add_unsigned(struct bit_field field, uint64_t value, int64_t increment, int64_t *result)
{
    uint64_t max = low_bits_mask(field.width);
    if (value > max || (increment > 0 && (uint64_t)increment > max - value))
        return 1;
    if (increment < 0 && 0 - (uint64_t)increment > value)
        return -1;
    *result = (int64_t)(value + (uint64_t)increment);
    return 0;
}

/* Returns the highest value of the field if direction > 0, otherwise the lowest. */
static int64_t field_limit(struct bit_field field, int direction)
{
    uint64_t mask = low_bits_mask(field.width);
    if (!field.is_signed)
        return direction > 0 ? (int64_t)mask : 0;
    return direction > 0 ? (int64_t)(mask >> 1) : -(int64_t)(mask >> 1) - 1;
}

bool bit_field_add(struct bit_field field, int64_t value, int64_t increment,
                   enum bit_overflow overflow, int64_t *result)
{
    int direction = field.is_signed ? add_signed(field, value, increment, result)
                                    : add_unsigned(field, (uint64_t)value, increment, result);
    if (direction == 0)
        return true;
    if (overflow == BIT_FAIL)
        return false;
    if (overflow == BIT_SATURATE)
        *result = field_limit(field, direction);
    else
        *result = truncate_to_field(field, (uint64_t)value + (uint64_t)increment);
    return true;
}

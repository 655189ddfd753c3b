/* Bit operations over byte strings. Bit 0 is the highest bit of byte 0, as in the bitmap commands.
 * The functions are pure: they use no keys, objects or other state. */
#pragma once

#include "base/util/assert.h"
#include "base/util/bytes.h"

/* The bits from `from` to `to`, including both. The range is empty if from > to. */
struct bit_range {
    uint64_t from, to;
};

/* Returns the number of set bits. O(bytes), about 8 bytes per nanosecond. */
uint64_t bits_count(struct bytes bytes);

/* Returns the number of set bits within a range that lies inside bytes. */
uint64_t bits_count_range(struct bytes bytes, struct bit_range range);

/* Finds the first bit of the range that equals `bit`. The range must lie inside bytes. Returns
 * false if there is no such bit. */
MUST_USE bool bits_find(struct bytes bytes, struct bit_range range, bool bit, uint64_t *position);

enum bits_operation {
    BITS_AND,
    BITS_OR,
    BITS_XOR,
    BITS_NOT,
    BITS_DIFF,  /* bits that are set in the first source, but in no other */
    BITS_DIFF1, /* bits that are set in another source, but not in the first */
    BITS_ANDOR, /* bits that are set in the first source and in another */
    BITS_ONE,   /* bits that are set in exactly one source */
};

/* Combines all sources and writes `size` bytes to out. `size` is the size of the longest source;
 * shorter sources are treated as if zero bytes followed them. BITS_NOT takes one source; BITS_DIFF,
 * BITS_DIFF1 and BITS_ANDOR take at least two. out must not overlap a source. */
void bits_combine(enum bits_operation operation, const struct bytes *sources, size_t count,
                  uint8_t *out, size_t size);

/* ---- integers of 1 to 64 bits at any bit offset ---- */

struct bit_field {
    uint64_t offset; /* bit offset of the highest bit */
    uint8_t width;   /* 1 to 64 if signed, 1 to 63 if unsigned */
    bool is_signed;
};

enum { BIT_FIELD_BYTES_MAX = 9 }; /* maximum number of bytes that contain bits of one field */

/* Returns the value of the field. Bits beyond the end of bytes are 0. */
int64_t bit_field_get(struct bytes bytes, struct bit_field field);

/* Writes the low bits of value into the field. `bytes` begins at byte field.offset / 8 of the
 * string. */
void bit_field_put(uint8_t *bytes, struct bit_field field, int64_t value);

/* Returns the number of bytes that contain bits of the field. */
static inline size_t bit_field_bytes(struct bit_field field)
{
    return (size_t)((field.offset % 8 + field.width + 7) / 8);
}

enum bit_overflow { BIT_WRAP, BIT_SATURATE, BIT_FAIL };

/* Computes value + increment within the range of the field. Returns false if the result is out of
 * range and overflow is BIT_FAIL. For an unsigned field, a negative value is treated as a very
 * large one, as BITFIELD SET does in Redis. */
MUST_USE bool bit_field_add(struct bit_field field, int64_t value, int64_t increment,
                            enum bit_overflow overflow, int64_t *result);

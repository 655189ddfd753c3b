/* Bytes as lower-case hexadecimal digits, and UUIDs (RFC 9562). No terminator is written. */
#pragma once

#include "base/util/assert.h"
#include "base/util/bytes.h"

enum { UUID_SIZE = 16, UUID_TEXT_SIZE = 36 };

/* REQUIRES: value is below 16. */
static inline char hex_digit(uint64_t value)
{
    return "0123456789abcdef"[value];
}

/* Writes two digits for each byte. */
void hex_format(struct bytes bytes, void *out);

/* Accepts both cases. Returns -1 if the byte is no hexadecimal digit. */
int hex_digit_value(uint8_t byte);

/* The reverse of hex_format, for both cases. Returns false unless there are 2 × size digits. */
MUST_USE bool hex_parse(struct bytes digits, uint8_t *out, size_t size);

/* Parses at most 16 digits. Returns false for any other byte, also for an upper-case digit, so that
 * a name or an id has only one spelling. */
MUST_USE bool hex_parse_u64(struct bytes digits, uint64_t *number);

/* Sets the bits that make random bytes a UUID of version 4. */
void uuid_mark_random(uint8_t uuid[static UUID_SIZE]);

/* Writes UUID_TEXT_SIZE bytes. */
void uuid_format(const uint8_t uuid[static UUID_SIZE], void *out);

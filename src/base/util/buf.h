/* A growable byte buffer that owns its memory. An all-zero struct is a valid empty buffer. The
 * capacity doubles, so appending is O(1) amortised. The process aborts when memory runs out: the
 * caller checks the admission limits (L12) before it fills a buffer. */
#pragma once

#include <stdarg.h>

#include "base/util/bytes.h"

struct buf {
    uint8_t *data;
    size_t size;     /* bytes in use */
    size_t capacity; /* bytes allocated */
};

void buf_free(struct buf *buf); /* frees the memory; the buffer is then empty */

/* The part of buf_reserve that allocates. The rest is inline, because encoders call it for each
 * field: that saves a tenth of the instructions of a forwarded GET. */
uint8_t *buf_grow(struct buf *buf, size_t more);

/* Reserves room for `more` bytes after the content and returns the start of that room; size does
 * not change. */
static inline uint8_t *buf_reserve(struct buf *buf, size_t more)
{
    return more < buf->capacity - buf->size ? buf->data + buf->size : buf_grow(buf, more);
}

/* Adds `more` bytes to size and returns the start of the new bytes, whose content is undefined. */
static inline uint8_t *buf_extend(struct buf *buf, size_t more)
{
    uint8_t *start = buf_reserve(buf, more);
    buf->size += more;
    return start;
}

void buf_append(struct buf *buf, struct bytes bytes);
void buf_append_string(struct buf *buf, const char *text);
void buf_printf(struct buf *buf, const char *format, ...) __attribute__((format(printf, 2, 3)));
void buf_vprintf(struct buf *buf, const char *format, va_list args)
    __attribute__((format(printf, 2, 0)));

/* Removes the first `count` bytes and moves the remaining ones to the start. O(remaining bytes). */
void buf_consume(struct buf *buf, size_t count);

static inline struct bytes buf_bytes(const struct buf *buf)
{
    return bytes_of(buf->data, buf->size);
}

/* Returns the bytes from position `at` on; none if the buffer ends before it. */
static inline struct bytes buf_bytes_from(const struct buf *buf, size_t at)
{
    return at < buf->size ? bytes_of(buf->data + at, buf->size - at) : bytes_of(NULL, 0);
}

static inline void buf_clear(struct buf *buf)
{
    buf->size = 0;
}

static inline void buf_append_u8(struct buf *buf, uint8_t value)
{
    *buf_extend(buf, 1) = value;
}

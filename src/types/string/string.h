/* Strings. In memory, a string is an integer, bytes inside the object, or a separate buffer. On
 * disk, a value of up to STRING_INLINE_MAX bytes is stored in the K row. A longer value is split
 * into chunks of STRING_CHUNK_SIZE bytes in E rows (element = chunk number, be32), so that a change
 * writes only the chunks that it touches. A chunk of zeros has no row, so setting a bit far beyond
 * the end writes only one chunk.
 *
 * K row value, after the part common to all types (store/FORMAT.md):
 *   string := bytes                                   (inline)
 *           | size:le64                               (chunked; preceded by the object id)
 *
 * The functions that change a value maintain its size, encoding and dirty chunks. They never move
 * the object. If a change needs a larger object, the functions of keyspace/hot.h move the object
 * first. */
#pragma once

#include "base/assert.h"
#include "base/buf.h"
#include "keyspace/object.h"

enum {
    STRING_INLINE_MAX = 2048,
    STRING_CHUNK_SIZE = 4096,
    STRING_EMBEDDED_MAX = 1024, /* longer values get a separate buffer */
    STRING_INT_TEXT_MAX = 20,   /* maximum length of an int64 as text */
    STRING_SWEEP_CHUNKS = 64,   /* values with more chunks are deleted by a sweep, not row by row */
};

/* The separate buffer of a long value. */
struct string_raw {
    uint8_t *data; /* NULL if only the head is loaded (OBJECT_HEAD) */
    uint32_t size;
    uint32_t capacity;
    uint64_t object_id;   /* 0 until the value is chunked */
    uint32_t logged_size; /* size of the value in its chunk rows; 0 if it has none */
    uint32_t dirty_words; /* size of the array `dirty` */
    /* A bitmap of the chunks that were changed in the open entry; NULL if there are none. */
    uint64_t *dirty;
    /* The last write that began beyond the end of the value filled the bytes from gap_from to
     * gap_to - 1 with zeros. string_raw_append_changed_chunks therefore knows that they are zeros
     * without reading them. Both fields are 0 if there was no such write in the open entry. */
    uint32_t gap_from, gap_to;
};

_Static_assert(sizeof(struct string_raw) == 48, "one more byte would cost 16 for each value");

/* Returns the value as bytes. If the value is stored as an integer, writes it to `scratch`
 * (STRING_INT_TEXT_MAX bytes) as decimal text, and the result points to `scratch`. The object must
 * be in state OBJECT_LOADED. */
struct bytes string_value(const struct object *object, char *scratch);

/* Reads the value as an integer. Returns false if the value is not the canonical decimal of an
 * int64. O(1), because a text that is too long for an int64 is not parsed. */
bool string_to_int(const struct object *object, int64_t *value);

/* Allocates a buffer of at least `capacity` bytes and copies the value into it. If the value is
 * empty, the buffer is filled with zeros up to `capacity`. */
struct string_raw *string_raw_new(struct bytes value, size_t capacity);
void string_raw_free(struct string_raw *raw); /* NULL is legal */

/* Writes bytes at an offset and marks the changed chunks. If the offset is beyond the end of the
 * value, fills the gap with zeros. */
void string_raw_write(struct string_raw *raw, size_t offset, struct bytes bytes);

/* Marks the chunks that contain the bytes from `from` to `to` - 1 as changed. */
void string_raw_mark_dirty(struct string_raw *raw, size_t from, size_t to);

/* Marks all chunks as unchanged. Call this after the open entry was closed or discarded. */
void string_raw_clear_dirty(struct string_raw *raw);

/* Appends the rows of all changed chunks: puts, and deletes for chunks that contain only zeros now.
 * Then marks all chunks as unchanged. The caller writes the K row. */
void string_raw_append_changed_chunks(struct string_raw *raw, struct buf *rows);

/* Appends deletes for all chunk rows of a string. `logged_size` is the field of struct
 * string_raw. */
void string_raw_append_deletes(uint64_t object_id, uint32_t logged_size, struct buf *rows);

/* Copies one chunk row into a value that is being loaded. Before the first row, the caller has
 * allocated the buffer with its final size and filled it with zeros. Returns false if the row does
 * not fit (damage, L11). */
MUST_USE bool string_raw_load_chunk(struct string_raw *raw, struct bytes element,
                                    struct bytes value);

size_t string_raw_memory(const struct string_raw *raw);

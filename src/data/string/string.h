/* Strings. In memory, a string is an integer, bytes inside the object, or a separate buffer. On
 * disk, a value of up to STRING_INLINE_MAX bytes is stored in the K row. A longer value is split
 * into chunks of STRING_CHUNK_SIZE bytes in E rows (element = chunk number, be32), so that a change
 * writes only the chunks that it touches. A chunk of zeros has no row, so setting a bit far beyond
 * the end writes only one chunk.
 *
 * K row value, after the part common to all types (fsm/store/FORMAT.md):
 *   string := bytes                                   (inline)
 *           | size:le64                               (chunked; preceded by the object id)
 *
 * This file implements the separate buffer and its rows. The other two forms are part of the object
 * of the key (data/keyspace/object.h), so strings have no struct type.
 *
 * A string of which only the head is loaded may be *paged* (data/paged/chunks.h). It then has some
 * of its chunks in memory, and parts of it can be read and written. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

struct paged;
struct pager;

enum {
    STRING_SIZE_MAX = 512 * 1024 * 1024,
    STRING_INLINE_MAX = 8192,
    /* A longer string gets chunks when a part of it changes. Its K row would repeat all. */
    STRING_EDITED_INLINE_MAX = 2048,
    STRING_CHUNK_SIZE = 4096,
    /* A longer string gets a growing buffer when a part of it changes. */
    STRING_EMBEDDED_MAX = 1024,
    STRING_INT_TEXT_MAX = 20, /* maximum length of an int64 as text */
    STRING_SWEEP_CHUNKS = 64, /* values with more chunks are deleted by a sweep, not row by row */
};

/* The separate buffer of a long value. */
struct string_raw {
    uint8_t *data; /* NULL if only the head is loaded (OBJECT_HEAD) */
    uint32_t size;
    uint32_t capacity;
    uint64_t object_id;   /* 0 until the value is chunked */
    uint32_t logged_size; /* size of the value in its chunk rows; 0 if it has none */
    uint32_t dirty_words; /* size of the array `dirty` */
    union {
        /* With data: a bitmap of the chunks that were changed in the open entry; NULL if there are
         * none. During a load: the chunks whose rows are outdated. */
        uint64_t *dirty;
        struct paged *pages; /* Without data: NULL unless the string is paged. */
    };
    /* The last write that began beyond the end of the value filled the bytes from gap_from to
     * gap_to - 1 with zeros. string_raw_append_changed_chunks therefore need not read
     * them. Both fields are 0 if there was no such write in the open entry. */
    uint32_t gap_from, gap_to;
};

_Static_assert(sizeof(struct string_raw) == 48, "one more byte would cost 16 for each value");

/* Allocates a buffer of at least `capacity` bytes and copies the value into it. If the value is
 * empty, the buffer is filled with zeros up to `capacity`. */
struct string_raw *string_raw_new(struct bytes value, size_t capacity);
void string_raw_free(struct string_raw *raw); /* NULL is legal */

/* Allocates a string of `size` zeros, into which string_raw_load_chunk copies rows. */
struct string_raw *string_raw_new_zeros(size_t size);

/* Allocates a string of which only the size is loaded. */
struct string_raw *string_raw_new_head(size_t size);

/* Makes a head with chunk rows a paged string, without pages in memory. */
void string_raw_add_pages(struct string_raw *head, struct pager *pager);

/* Returns NULL if the string is not paged. */
static inline struct paged *string_raw_pages(const struct string_raw *raw)
{
    return raw->data == NULL ? raw->pages : NULL;
}

/* These functions load the whole string of a head, which may be paged and have changes that are not
 * applied yet. The first one is like string_raw_new_zeros, but copies these changes. The second one
 * is called after the last row, before the result replaces the head. In between, the head must not
 * be written to. */
struct string_raw *string_raw_begin_load(const struct string_raw *head);
void string_raw_end_load(struct string_raw *raw, const struct string_raw *head);

/* Records that the complete string is stored in the chunk rows of this object id. */
void string_raw_set_stored(struct string_raw *raw, uint64_t object_id);

/* Gives a string that has no chunk rows yet the object id for them. */
void string_raw_set_object_id(struct string_raw *raw, uint64_t object_id);

/* Records that the caller has moved the allocation raw->data to another address. */
void string_raw_set_moved_data(struct string_raw *raw, uint8_t *data);

/* Writes bytes at an offset and marks the changed chunks. If the offset is beyond the end of the
 * value, fills the gap with zeros. A paged string needs chunks_prepare_write before. */
void string_raw_write(struct string_raw *raw, size_t offset, struct bytes bytes);

/* Returns how many further chunk rows the open entry gets by a write of `size` bytes at `offset`.
 * O(size). */
uint64_t string_raw_count_unchanged_chunks(const struct string_raw *raw, size_t offset,
                                           size_t size);

/* Marks the chunks that contain the bytes from `from` to `to` - 1 as changed. */
void string_raw_mark_dirty(struct string_raw *raw, size_t from, size_t to);

/* Marks all chunks as unchanged. Call this after the open entry was closed or discarded. */
void string_raw_clear_dirty(struct string_raw *raw);

/* Appends the rows of all changed chunks: puts, and deletes for chunks that contain only zeros now.
 * Then marks all chunks as unchanged. The caller writes the K row. */
void string_raw_append_changed_chunks(struct string_raw *raw, struct buf *rows);

/* The same for a paged string. Its changed pages stay in memory until log_index is applied. */
void string_raw_append_changed_pages(struct string_raw *raw, uint64_t log_index, struct buf *rows);

/* Appends deletes for all chunk rows of a string. `logged_size` is the field of struct
 * string_raw. */
void string_raw_append_deletes(uint64_t object_id, uint32_t logged_size, struct buf *rows);

/* Copies one chunk row into a string from string_raw_new_zeros. Returns false if the row does not
 * fit (damage, L11). */
MUST_USE bool string_raw_load_chunk(struct string_raw *raw, struct bytes element,
                                    struct bytes value);

size_t string_raw_memory(const struct string_raw *raw);

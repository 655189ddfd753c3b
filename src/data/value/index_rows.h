/* How a service derives the rows of its indexes from a key (L17). */
#pragma once

#include "base/util/buf.h"

enum { INDEX_TERM_MAX = 16 * 1024, INDEX_PAYLOAD_MAX = 256, INDEX_ROWS_OF_KEY_MAX = 64 };

/* The data of all definitions together. Each shard keeps them in memory. */
enum { DEFINITIONS_SIZE_MAX = 16 << 20 };

/* The *definitions* of a service are named data of which each shard has an equal copy, such as the
 * schema of a table. This struct is a view of them. */
struct definitions {
    bool (*find)(const struct definitions *definitions, struct bytes name, struct bytes *data);
    /* Returns the definitions in no order. *position is NULL at first. Returns false at the end. */
    bool (*next)(const struct definitions *definitions, const void **position, struct bytes *name,
                 struct bytes *data);
    const void *source;
    int keyspace;
};

/* The name of a definition without data, which a recovery (ops/repair/) adds to the first shard.
 * The service must make the definitions of its shards equal again, and then deletes this one. */
#define DEFINITIONS_MAY_DIFFER BYTES_LITERAL("")

static inline bool definitions_may_differ(const struct definitions *definitions)
{
    struct bytes data;
    return definitions->find(definitions, DEFINITIONS_MAY_DIFFER, &data);
}

/* The name of the definition that counts all changes of the definitions so far, as le64. */
#define DEFINITIONS_VERSION BYTES_LITERAL("v")

uint64_t definitions_version(const struct definitions *definitions); /* 0: there was no change */

/* Collects the rows of one key. All zero is valid. A service only adds rows. */
struct index_rows {
    uint32_t ksid;
    uint16_t slot;
    size_t count;
    uint64_t filling; /* a bit for each row: see index_rows_note_filling */
    struct buf puts;  /* the X rows, in the format of base/codec/rows.h */
    struct buf row_key;
};

/* Removes the rows of the previous key. */
void index_rows_begin(struct index_rows *rows, uint32_t ksid, uint16_t slot);
void index_rows_fini(struct index_rows *rows);

/* Copies the bytes. The rows of an index are sorted by their terms. REQUIRES: the limits above
 * hold, no other row of the index has this term, and no term is the beginning of another one. */
void index_rows_add(struct index_rows *rows, uint32_t index, struct bytes term,
                    struct bytes payload);

/* Notes that the index of the last row is still being filled, so that a key may lack this row
 * (ops/dataset/index_check.h). */
void index_rows_note_filling(struct index_rows *rows);

/* The terms of an index from `from` on and below `to`. REQUIRES: no term is a shorter beginning of
 * `to`; such a term may be left out. */
struct index_range {
    uint32_t index;
    struct bytes from, to; /* `to` empty: all further terms */
    bool is_reverse;       /* from the end of the range */
    uint32_t rows_max;     /* at least 1 */
};

/* Adds the rows of a key with this string. They depend on nothing but the arguments. Accepts any
 * bytes (L11). */
typedef void index_rows_fn(const struct definitions *definitions, struct bytes key,
                           struct bytes value, struct index_rows *rows);

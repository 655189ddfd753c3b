/* Rows: puts and deletes of LevelDB keys, as encoded in a log entry. Applying a row does not
 * require the old value of the key.
 *
 *   rows  := row*
 *   row   := op:u8 key_size:le32 value_size:le32 key value        (value_size 0 in a delete)
 *   op    := 1 put | 2 put of a key that did not exist before | 3 delete
 *
 * The store treats op 2 like op 1. The key filter of the keyspace uses op 2 to count new keys. A
 * key has at most ROWS_KEY_MAX bytes. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

enum row_op {
    ROW_PUT = 1,
    ROW_PUT_NEW = 2,
    ROW_DELETE = 3,
};

enum {
    ROWS_HEADER_SIZE = 9,
    ROWS_KEY_MAX = 70 * 1024,
};

struct row {
    enum row_op op;
    struct bytes key;
    struct bytes value; /* empty for a delete */
};

enum rows_err {
    ROWS_OK = 0,
    ROWS_END, /* no more rows */
    ROWS_BAD, /* invalid bytes: truncated, unknown op, or sizes out of range (L11) */
};

void rows_append(struct buf *out, enum row_op op, struct bytes key, struct bytes value);

/* Appends a put without its value, and returns the place for the value_size bytes of the value,
 * which the caller writes there. The place is valid until the buffer grows. */
uint8_t *rows_append_space(struct buf *out, enum row_op op, struct bytes key, size_t value_size);

/* Reads the first row and removes it from *rest. The row borrows its key and value from those
 * bytes. ROWS_END and ROWS_BAD leave *rest unchanged. */
MUST_USE enum rows_err rows_next(struct bytes *rest, struct row *row);

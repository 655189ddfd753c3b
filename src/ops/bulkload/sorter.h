/* An external sort of rows, which also folds them: of the rows with one key, the last one that was
 * added is valid. Memory does not depend on the number of rows.
 *
 *     sorter_add* --> sorter_finish --> cursors
 *
 * Rows are collected in memory. When the memory is full, they are sorted and appended to a
 * temporary file as one run. A cursor merges the runs. The file has no name after it was created,
 * so nothing remains after a crash. It needs as much disk space as the rows, and twice as much
 * while runs are merged into a second file.
 *
 * All functions block. Only one thread at a time may use a sorter and its cursors. The first error
 * is final: later calls do nothing, and sorter_error has its text. */
#pragma once

#include "base/codec/rows.h"
#include "base/os/disk.h"

struct sorter;
struct sorter_cursor;

struct sorter_options {
    struct disk *disk;
    const char *dir; /* an existing directory for the temporary files; copied */
    /* Bytes for rows and read buffers; 0: 64 MiB. A row that is larger is held in addition. */
    size_t memory_max;
};

struct sorter *sorter_new(const struct sorter_options *options);
void sorter_free(struct sorter *sorter); /* REQUIRES: no cursor is left. NULL is legal. */

/* Copies a put or a delete. A key has any bytes, at least one and at most ROWS_KEY_MAX. A value has
 * less than 2 GiB. Returns false after an error. */
bool sorter_add(struct sorter *sorter, enum row_op op, struct bytes key, struct bytes value);

enum sorter_access {
    SORTER_SEQUENTIAL, /* one cursor reads all rows once */
    /* Any number of cursors, which can seek. This costs one more pass over the rows. */
    SORTER_SEEKABLE,
};

/* Ends the adding. Returns false after an error. */
MUST_USE bool sorter_finish(struct sorter *sorter, enum sorter_access access);

/* Returns a cursor before the first row. REQUIRES: sorter_finish has succeeded. */
struct sorter_cursor *sorter_cursor_new(struct sorter *sorter);
void sorter_cursor_free(struct sorter_cursor *cursor); /* NULL is legal */

/* Places the cursor before the first row whose key is at least `from`. REQUIRES:
 * SORTER_SEEKABLE. */
void sorter_seek(struct sorter_cursor *cursor, struct bytes from);

/* Reads the next row, in the order of memcmp. It is always a put: a key whose last row is a
 * delete is left out. The row is valid until the cursor moves. Returns false at the end and after
 * an error, so check sorter_error then. */
MUST_USE bool sorter_next(struct sorter_cursor *cursor, struct row *row);

/* Returns one line about the first error, which names the directory, or NULL. */
const char *sorter_error(const struct sorter *sorter);

/* Returns a key whose ROW_PUT_NEW has replaced an earlier row, or empty bytes. So a caller whose
 * keys are unique finds a repeated one. The result is final when a cursor has reached its end. */
struct bytes sorter_repeated_key(const struct sorter *sorter);

/* The temporary file of a sorter. It contains runs, which are rows with ascending keys.
 *
 *     row := op:u8 key_size:le32 value_size:le32 checksum:le32 key value */
#pragma once

#include "base/codec/rows.h"
#include "base/os/disk.h"

struct run {
    uint64_t begin, end; /* offsets in the file */
};

struct run_file {
    struct disk_file *file;
    const char *dir;
    struct buf *error;  /* receives the first error as a string; then nothing is done any more */
    uint64_t size;      /* including `pending` */
    struct buf pending; /* the end of the file, which is not written yet */
    struct buf runs;    /* array of struct run, oldest first */
};

/* Creates a file without a name. Borrows all arguments. */
void run_file_open(struct run_file *file, struct disk *disk, const char *dir, struct buf *error);
void run_file_close(struct run_file *file); /* a zeroed struct is legal */

/* Appends a row to the current run. run_file_end_run makes the run readable. */
void run_file_append(struct run_file *file, const struct row *row);
void run_file_end_run(struct run_file *file);

size_t run_file_count(const struct run_file *file);
struct run run_file_at(const struct run_file *file, size_t index);

/* Reads one run. The caller sets the first three fields, and the others to zero. */
struct run_reader {
    struct run_file *file;
    struct run rest; /* begins with the current row */
    size_t read_size_max;

    /* The current row. Its value is not read yet, because it may be large. */
    struct bytes key;
    size_t row_size; /* 0: there is no current row */

    struct buf window; /* bytes of the file, from window_offset */
    uint64_t window_offset;
};

/* Moves to the first or next row. Returns false at the end and after an error. */
MUST_USE bool run_reader_advance(struct run_reader *reader);

/* Lets the next run_reader_advance move to the row at this offset of the run. */
void run_reader_jump(struct run_reader *reader, uint64_t offset);

/* Reads and verifies the current row, which is valid until the reader moves. A row that is larger
 * than read_size_max is read into `large`. Returns false after an error. */
MUST_USE bool run_reader_get(struct run_reader *reader, struct buf *large, struct row *row);

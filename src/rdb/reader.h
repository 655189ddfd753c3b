/* Reads the parts of one serialized value, which are its elements, fields or scores. They are
 * strings of the input itself, or entries of a packed string in the input. */
#pragma once

#include "rdb/packed.h"
#include "rdb/rdb.h"

/* A short input can need much memory, because it is compressed, or because the entries of a stream
 * share fields. These limits do not exclude valid values, because entry-max allows no larger ones.
 */
enum {
    RDB_TEXT_MAX = 960 << 20,
    /* Each part counts this many bytes more, because even an empty part needs memory. */
    RDB_PART_SIZE = 40,
};

/* At the beginning, all fields except `rest` are zero. */
struct rdb_reader {
    struct bytes rest;  /* the input that is not read yet; may continue after the value */
    struct buf part;    /* the part that was read last */
    uint64_t left;      /* number of plain parts that are left */
    uint64_t text_size; /* total size of all parts that were read */
    bool is_packed;
    struct packed packed; /* borrows from packed_text */
    struct buf packed_text;
};

/* These functions begin a sequence of parts: a number of items with `parts_per_item` strings each,
 * or one packed string. They return false if the input is damaged. */
MUST_USE bool rdb_begin_plain_parts(struct rdb_reader *reader, uint64_t parts_per_item);
MUST_USE bool rdb_begin_packed_parts(struct rdb_reader *reader, enum packed_form form);

/* Reads the next part into reader->part. Returns false at the end of the sequence, if the input is
 * damaged, or if the value exceeds RDB_TEXT_MAX. */
MUST_USE bool rdb_read_part(struct rdb_reader *reader);

/* Moves the part that was read last to `kept`, because reading the next part would overwrite it. */
void rdb_save_part(struct rdb_reader *reader, struct buf *kept);

/* Returns true if the sequence was read to its end. */
bool rdb_has_read_all_parts(const struct rdb_reader *reader);

void rdb_reader_free(struct rdb_reader *reader);

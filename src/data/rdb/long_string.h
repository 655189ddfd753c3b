/* Reads a string in pieces, as its bytes arrive. It may be compressed. */
#pragma once

#include "data/rdb/reader.h"

struct rdb_long_string {
    struct rdb_string_head left; /* the bytes that are not returned yet, and not read yet */
    /* The first `returned_size` bytes are the end of the earlier pieces, to which compressed data
     * can refer. The next piece follows them. */
    struct buf text;
    size_t returned_size;
};

/* Begins a string whose head was read. REQUIRES: the string is not an integer. */
void rdb_long_string_begin(struct rdb_long_string *string, const struct rdb_string_head *head);

/* Uses bytes of *rest. RDB_STEP_DIVISIBLE: *piece has the next piece_size bytes, until the next
 * call. RDB_STEP_DONE: it has the last bytes. RDB_STEP_MORE: bytes were used. RDB_STEP_FAILED: as
 * in rdb_reader_step. */
MUST_USE enum rdb_step rdb_long_string_step(struct rdb_long_string *string, struct bytes *rest,
                                            size_t piece_size, struct bytes *piece);

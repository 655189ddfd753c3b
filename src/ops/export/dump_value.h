/* Writes the keys of an RDB file, one at a time and in steps. Only dump.c uses this file. */
#pragma once

#include "data/rdb/writer.h"
#include "ops/dataset/dataset.h"

enum dump_value_state {
    DUMP_VALUE_NONE,    /* no key is being written */
    DUMP_VALUE_CHUNKS,  /* a long string is copied chunk by chunk */
    DUMP_VALUE_ROWS,    /* each element is written when its row is read */
    DUMP_VALUE_LOADING, /* a small hash or set is loaded first, to keep its order of insertion */
};

/* The fields are private, except `state`. */
struct dump_value {
    enum dump_value_state state;
    struct rdb_style style;
    struct type_env env;
    struct rdb_writer writer;
    struct value *loading;
    struct bytes name;
    uint64_t string_size, string_written;
    /* The next chunk that has a row, and its offset. Zeros are written up to there. */
    struct buf chunk;
    uint64_t chunk_offset;
};

void dump_value_init(struct dump_value *value, const struct rdb_style *style);
void dump_value_fini(struct dump_value *value);

/* Begins to write the current key of a walk. Call dump_value_continue until the state is
 * DUMP_VALUE_NONE; each call reads one row, and adds its size to *read_size. Both functions return
 * false if the rows are damaged, or if the walk has failed. */
MUST_USE bool dump_value_begin(struct dump_value *value, const struct dataset_key *key,
                               struct buf *out);
MUST_USE bool dump_value_continue(struct dump_value *value, struct dataset *walk, struct buf *out,
                                  size_t *read_size);

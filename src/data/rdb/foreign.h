/* Names and skips the values that this server does not have. Their formats, as Redis 8.8 writes
 * them:
 *
 *   module := id:size (kind:size data)* 0      kind: 1, 2 a size; 3 a float; 4 a double; 5 a string
 *   array  := count 0|1 [position] (index:size kind:size data){count}
 *                                              kind: 0, 3 a string; 1 an integer; 2 a double */
#pragma once

#include "data/rdb/reader.h"

/* The kinds of the data of a module. */
enum { MODULE_END, MODULE_SIGNED, MODULE_UNSIGNED, MODULE_FLOAT, MODULE_DOUBLE, MODULE_STRING };

struct rdb_foreign {
    bool is_array;
    uint64_t left; /* elements of an array */
    uint64_t module_id;
};

/* These functions read the beginning of a value, or of the global data of a module. */
MUST_USE bool rdb_begin_module(struct rdb_foreign *foreign, struct bytes *rest);
MUST_USE bool rdb_begin_array(struct rdb_foreign *foreign, struct bytes *rest);

/* Appends the nine characters with which the module names its type. */
void rdb_append_module_type(const struct rdb_foreign *foreign, struct buf *out);

/* Skips one element. It may be repeated after a failure, like rdb_reader_step. */
MUST_USE enum rdb_step rdb_skip_step(struct rdb_foreign *foreign, struct bytes *rest,
                                     struct buf *scratch);

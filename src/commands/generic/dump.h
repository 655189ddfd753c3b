/* The functions that DUMP and MIGRATE share. */
#pragma once

#include "data/keyspace/object.h"
#include "data/rdb/value.h"

/* Returns the value of a loaded object for rdb_write_payload. The result points into the object and
 * into `scratch`, which has STRING_INT_TEXT_MAX bytes. */
struct rdb_source dump_source_of(const struct object *object, char *scratch);

/* Returns the size of the value in memory, or of all elements of a paged value. O(1). */
size_t dump_source_size(const struct rdb_source *source);

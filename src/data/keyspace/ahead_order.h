/* Sorts the keys in the ahead ring of a shard in the order of the K rows, for commands that list
 * keys (SCAN, KEYS).
 *
 * The first walk sorts all changes in the ring. Each later walk adds only the changes made since
 * the previous walk. A script that alternates between writing and scanning therefore needs O(log n)
 * per change. Writes cost nothing extra if no client lists keys. */
#pragma once

#include "base/util/tree.h"
#include "data/keyspace/hot.h"

struct ahead_order;

void ahead_order_free(struct ahead_order *order); /* NULL is legal */

struct ahead_walk {
    const struct hot *hot;
    uint32_t ksid;
    struct tree_cursor cursor;
};

/* Starts a walk over the changed keys of a keyspace, at the first key whose order number (slot and
 * hash) is `from` or larger. The walk is valid until a key of the shard changes in memory. */
struct ahead_walk ahead_order_begin_walk(struct hot *hot, uint32_t ksid, uint64_t from);

/* Returns the next changed key, or NULL at the end. A deleted key is returned as a tombstone. */
const struct object *ahead_walk_next(struct ahead_walk *walk);

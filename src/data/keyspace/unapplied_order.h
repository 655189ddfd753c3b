/* Sorts the keys in the ring of unapplied changes of a shard in the order of the K rows, for
 * commands that list keys (SCAN, KEYS).
 *
 * The first walk sorts all changes in the ring. Each later walk adds only the changes made since
 * the previous walk. A script that alternates between writing and scanning therefore needs O(log n)
 * per change. Writes cost nothing extra if no client lists keys. */
#pragma once

#include "base/util/tree.h"
#include "data/keyspace/cache.h"

struct unapplied_order;

void unapplied_order_free(struct unapplied_order *order); /* NULL is legal */

struct unapplied_walk {
    const struct object_cache *cache;
    uint32_t ksid;
    struct tree_cursor cursor;
};

/* Starts a walk over the changed keys of a keyspace, at the first key whose order number (slot and
 * hash) is `from` or larger. The walk is valid until a key of the shard changes in memory. */
struct unapplied_walk unapplied_order_begin_walk(struct object_cache *cache, uint32_t ksid,
                                                 uint64_t from);

/* Returns the next changed key, or NULL at the end. A deleted key is returned as a tombstone. */
const struct object *unapplied_walk_next(struct unapplied_walk *walk);

/* The two ends of a value that RENAME moves to another shard as rows (exec/multikey/relocation.h).
 * Both are held changes of a participant that does not lock its whole shard (cache_held.h), and
 * need only the head of the value. */
#pragma once

#include "data/keyspace/cache.h"
#include "data/keyspace/head_row.h"

/* Deletes an existing key, and describes nothing. Appends the value of its K row to `head`, and
 * moves the E rows of its held changes to `rows`. The value is the fold of its applied E rows and
 * of these. */
void cache_take_value(struct object_cache *cache, struct keyspace *keyspace, struct object *object,
                      struct buf *head, struct buf *rows);

/* The key that gets such a value. `object` is the result of cache_find. */
struct cache_target {
    struct keyspace *keyspace;
    uint64_t order;
    struct bytes key;
    struct object *object;
};

/* Sets the key to the value with this head, and describes this as a RENAME of `from`. The ids in
 * the head are those of unfinished objects (cache_unfinished.h), whose rows are applied. Returns
 * false, and changes nothing, if the head is invalid (L11). */
MUST_USE bool cache_adopt_value(struct object_cache *cache, struct cache_target target,
                                struct bytes from, const struct head *head);

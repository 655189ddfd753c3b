/* An intrusive hash table. The owner embeds a node in each item, computes the hash and compares the
 * items. Several items may have the same hash; they are found in the order in which they were
 * added.
 *
 * The table grows and shrinks by one bucket at a time (linear hashing), so no turn of the loop
 * waits for a rehash. Buckets never move in memory, so removing an item needs no search. An
 * all-zero table is empty and valid. */
#pragma once

#include <stdint.h>

#include "base/util/list.h"

enum { HASH_INDEX_SEGMENTS = 48 };

struct hash_node {
    struct list link; /* position in the list of the bucket */
    uint64_t hash;
};

struct hash_index {
    /* Arrays of buckets. The first has one bucket; each further one is as large as all earlier ones
     * together. */
    struct list *segments[HASH_INDEX_SEGMENTS];
    uint64_t bucket_count;
    uint64_t count; /* number of items */
};

void hash_index_fini(struct hash_index *index); /* REQUIRES: the table is empty */

void hash_index_add(struct hash_index *index, struct hash_node *node, uint64_t hash);
void hash_index_remove(struct hash_index *index, struct hash_node *node);

/* hash_index_find returns the first item with this hash. hash_index_find_next returns the next item
 * with the same hash as `node`. Both return NULL if there is none. */
struct hash_node *hash_index_find(const struct hash_index *index, uint64_t hash);
struct hash_node *hash_index_find_next(const struct hash_index *index,
                                       const struct hash_node *node);

/* Returns the item after `node`, for a loop over all items. The loop starts with NULL and ends when
 * the function returns NULL. No item may be added or removed during the loop. */
struct hash_node *hash_index_next(const struct hash_index *index, const struct hash_node *node);

/* Tests the object cache without a shard: keys are loaded from a map of rows, and the rows are
 * checked against their invariants. */
#pragma once

#include "data/keyspace/cache.h"
#include "row_map.h"

/* Loads a cold key into memory, in the same steps as exec/. */
struct cache_box_load {
    struct object *object;
    struct keyspace *keyspace;
    uint64_t order;
    struct bytes key; /* borrowed */
    bool needs_value;
    bool has_row; /* the K row was read */
    bool is_there;
    struct buf value;
};

void cache_box_load_begin(struct cache_box_load *load, struct object_cache *cache,
                          struct keyspace *keyspace, uint64_t order, struct bytes key,
                          struct object *object, bool needs_value);

/* Reads the K row, unless this load has read it or needs only the value. */
void cache_box_load_read(struct cache_box_load *load, const struct row_map *rows);

/* Reads the value if it is needed, and ends the load. */
void cache_box_load_end(struct cache_box_load *load, struct object_cache *cache,
                        const struct row_map *rows);
void cache_box_load_cancel(struct cache_box_load *load, struct object_cache *cache);

/* Finds a key, and loads it first if it is cold. Returns NULL if the key does not exist. */
struct object *cache_box_find(struct object_cache *cache, struct keyspace *keyspace,
                              struct bytes key, enum cache_need need, const struct row_map *rows);

/* Creates an object cache as a restart does: the databases and their key counts are read from the
 * rows, which are applied up to `index`. */
struct object_cache *cache_box_restore(const struct row_map *rows, uint64_t seed, uint64_t index);

/* One step of the scan that builds a key filter from the K rows, as exec/ performs it. */
struct cache_box_slice {
    const struct object_cache *cache; /* NULL: no step is in progress */
    uint32_t ksid;
    struct buf rows, next;
};

/* Reads at most rows_max rows for a keyspace whose filter is incomplete. Reads nothing if all
 * filters are complete. */
void cache_box_slice_begin(struct cache_box_slice *slice, const struct object_cache *cache,
                           const struct row_map *rows, size_t rows_max);

/* Passes the rows to the object cache, or reports that they could not be read. */
void cache_box_slice_end(struct cache_box_slice *slice, struct object_cache *cache, bool is_read);

/* Asserts what must be true of the rows after any log entry. Each K row with an expiry has a T row,
 * and there are no other T rows. The chunks of an object agree with its K row. Chunks without a K
 * row belong to an object that a G row lists for deletion. */
void cache_box_check_rows(const struct row_map *rows);

/* Allocates the objects of one keyspace.
 *
 * The sizes of jemalloc are multiples of 16 bytes, which wastes up to a quarter of a short key with
 * a short value. So objects of at most POOLED_SIZE_MAX bytes get *places* with a multiple of 8
 * bytes, in *blocks* of 4 KB that have places of one size. Larger objects come from the heap.
 *
 * An object has no bit that shows which of the two it is: its fields determine that (object_size).
 * So an object whose size crosses POOLED_SIZE_MAX must move. All functions take O(1). */
#pragma once

#include "base/list.h"
#include "keyspace/object.h"

enum { POOLED_SIZE_STEP = 8, POOLED_SIZE_MAX = 56 };

struct object_pool {
    /* For each size, the blocks that have a free place. New objects go to the first block. */
    struct list blocks[POOLED_SIZE_MAX / POOLED_SIZE_STEP + 1];
    uint64_t unused; /* bytes of all blocks, without the places of objects */
};

/* A pool needs no other cleanup than freeing all of its objects. */
void object_pool_init(struct object_pool *pool);

/* The content is undefined. Before the next call for this object, the caller must give it fields
 * for which object_fits is true. */
struct object *object_pool_alloc(struct object_pool *pool, size_t size);
void object_pool_free(struct object_pool *pool, struct object *object);

/* Returns the bytes that are allocated for the object, without those that its tail points to. */
size_t object_allocated_size(const struct object *object);

/* Returns whether the object may get this size without moving, and without wasting much memory. */
bool object_fits(const struct object *object, size_t size);

/* Like mem_is_sparse: returns whether moving the object helps to free its block. */
bool object_pool_is_sparse(const struct object_pool *pool, const struct object *object);

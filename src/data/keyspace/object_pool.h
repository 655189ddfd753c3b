/* Allocates the objects of one keyspace.
 *
 * The sizes of jemalloc are multiples of 16 bytes, which wastes up to a quarter of a short key with
 * a short value. So objects of at most POOLED_SIZE_MAX bytes get *places* with a multiple of 8
 * bytes, in *blocks* of 4 KB that have places of one size. Larger objects come from the heap.
 *
 * An object has no bit that shows which of the two it is. So each function needs its `size`: that
 * of object_pool_alloc, or a later one for which object_pool_fits was true. All functions take
 * O(1). */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/util/list.h"

enum { POOLED_SIZE_STEP = 8, POOLED_SIZE_MAX = 56 };

struct object_pool {
    /* For each size, the blocks that have a free place. New objects go to the first block. */
    struct list blocks[POOLED_SIZE_MAX / POOLED_SIZE_STEP + 1];
    uint64_t unused; /* bytes of all blocks, without the places of objects */
};

/* The struct must not move afterwards. It needs no other cleanup than freeing all objects. */
void object_pool_init(struct object_pool *pool);

void *object_pool_alloc(struct object_pool *pool,
                        size_t size); /* undefined content, aligned to 8; size > 0 */
void object_pool_free(struct object_pool *pool, void *object, size_t size);

/* Like mem_size: returns the bytes that are allocated for the object. */
size_t object_pool_allocated_size(const void *object, size_t size);

/* Returns whether the object may get the new size without moving, and without wasting much. */
bool object_pool_fits(const void *object, size_t size, size_t new_size);

/* Like mem_is_sparse: returns whether moving the object helps to free its block. */
bool object_pool_is_sparse(const struct object_pool *pool, const void *object, size_t size);

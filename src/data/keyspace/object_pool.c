/* A block is aligned to its size, so the address of an object leads to the header of its block. A
 * block is freed with its last object. */
#include "data/keyspace/object_pool.h"

#include <string.h>

#include "base/util/assert.h"
#include "base/util/mem.h"

enum { BLOCK_SIZE = 4096 };

/* The places follow this header. Offsets count from the beginning of the block. */
struct block {
    struct list link; /* in no list if the block is full */
    uint16_t place_size;
    uint16_t used;         /* bytes of the places that have objects */
    uint16_t fresh_offset; /* the places from here on were never used */
    /* The place that was freed last, which begins with the offset of the one before; 0: none. */
    uint16_t freed_offset;
};

_Static_assert(sizeof(struct block) % POOLED_SIZE_STEP == 0, "the places are aligned");

static bool is_pooled(size_t size)
{
    return size <= POOLED_SIZE_MAX;
}

static uint16_t offset_in_block(const void *object)
{
    return (uint16_t)((uintptr_t)object % BLOCK_SIZE);
}

static struct block *block_of(const void *object)
{
    return (struct block *)((uintptr_t)object - offset_in_block(object)); // NOLINT
}

static bool is_full(const struct block *block)
{
    return sizeof(*block) + block->used + block->place_size > BLOCK_SIZE;
}

void object_pool_init(struct object_pool *pool)
{
    for (size_t i = 0; i < COUNT_OF(pool->blocks); i++)
        list_init(&pool->blocks[i]);
    pool->unused = 0;
}

static void add_block(struct object_pool *pool, size_t steps)
{
    struct block *block = mem_alloc_aligned(BLOCK_SIZE);
    *block = (struct block){.place_size = (uint16_t)(steps * POOLED_SIZE_STEP),
                            .fresh_offset = sizeof(*block)};
    mem_forbid_access(block + 1, BLOCK_SIZE - sizeof(*block));
    list_push_front(&pool->blocks[steps], &block->link);
    pool->unused += BLOCK_SIZE;
}

static void *take_place(struct block *block)
{
    bool is_fresh = block->freed_offset == 0;
    uint8_t *place = (uint8_t *)block + (is_fresh ? block->fresh_offset : block->freed_offset);
    mem_allow_access(place, block->place_size);
    if (is_fresh)
        block->fresh_offset += block->place_size;
    else
        memcpy(&block->freed_offset, place, sizeof(block->freed_offset));
    ASSERT(block->fresh_offset <= BLOCK_SIZE && block->freed_offset < block->fresh_offset);
    block->used += block->place_size;
    return place;
}

void *object_pool_alloc(struct object_pool *pool, size_t size)
{
    ASSERT(size > 0);
    if (!is_pooled(size))
        return mem_alloc(size);
    size_t steps = (size + POOLED_SIZE_STEP - 1) / POOLED_SIZE_STEP;
    if (list_is_empty(&pool->blocks[steps]))
        add_block(pool, steps);
    struct block *block = CONTAINER_OF(pool->blocks[steps].next, struct block, link);
    void *object = take_place(block);
    pool->unused -= block->place_size;
    if (is_full(block))
        list_remove(&block->link);
    return object;
}

void object_pool_free(struct object_pool *pool, void *object, size_t size)
{
    if (!is_pooled(size)) {
        mem_free(object);
        return;
    }
    struct block *block = block_of(object);
    ASSERT(size <= block->place_size && block->place_size <= POOLED_SIZE_MAX);
    if (is_full(block))
        list_push_front(&pool->blocks[block->place_size / POOLED_SIZE_STEP], &block->link);
    memcpy(object, &block->freed_offset, sizeof(block->freed_offset));
    mem_forbid_access(object, block->place_size);
    block->freed_offset = offset_in_block(object);
    block->used -= block->place_size;
    pool->unused += block->place_size;
    if (block->used > 0)
        return;
    list_remove(&block->link);
    pool->unused -= BLOCK_SIZE;
    mem_free(block);
}

size_t object_pool_allocated_size(const void *object, size_t size)
{
    return is_pooled(size) ? block_of(object)->place_size : mem_size(object);
}

bool object_pool_fits(const void *object, size_t size, size_t new_size)
{
    if (is_pooled(size) != is_pooled(new_size))
        return false;
    size_t room = object_pool_allocated_size(object, size);
    return new_size <= room && room <= 2 * new_size + 64;
}

/* The first block receives the moved objects until it is full. So after all objects were examined,
 * at most an eighth of each other block is unused. */
bool object_pool_is_sparse(const struct object_pool *pool, const void *object, size_t size)
{
    if (!is_pooled(size))
        return mem_is_sparse(object);
    const struct block *block = block_of(object);
    return block->used < BLOCK_SIZE - BLOCK_SIZE / 8 &&
           pool->blocks[block->place_size / POOLED_SIZE_STEP].next != &block->link;
}

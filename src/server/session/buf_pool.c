/* The pool stores only buffers of exactly BUF_POOL_SIZE bytes. Larger buffers are freed. */
#include "server/session/buf_pool.h"

#include "base/util/assert.h"
#include "base/util/mem.h"

void buf_pool_free(struct buf_pool *pool)
{
    ASSERT(pool->count <= BUF_POOL_SPARES_MAX);
    for (size_t i = 0; i < pool->count; i++)
        mem_free(pool->spares[i]);
    *pool = (struct buf_pool){0};
}

void buf_pool_trim(struct buf_pool *pool)
{
    ASSERT(pool->count_min <= pool->count);
    size_t unused = pool->count_min;
    for (; unused > 0 && pool->count > BUF_POOL_SPARES_KEPT; unused--)
        mem_free(pool->spares[--pool->count]);
    pool->count_min = pool->count;
}

void buf_pool_allocate(struct buf_pool *pool, struct buf *buf)
{
    ASSERT(buf->capacity == 0);
    buf->capacity = BUF_POOL_SIZE;
    if (pool == NULL || pool->count == 0) {
        buf->data = mem_alloc(BUF_POOL_SIZE);
        return;
    }
    buf->data = pool->spares[--pool->count];
    if (pool->count < pool->count_min)
        pool->count_min = pool->count;
}

void buf_pool_release(struct buf_pool *pool, struct buf *buf)
{
    if (pool == NULL || buf->capacity != BUF_POOL_SIZE || pool->count == BUF_POOL_SPARES_MAX) {
        buf_free(buf);
        return;
    }
    pool->spares[pool->count++] = buf->data;
    *buf = (struct buf){0};
}

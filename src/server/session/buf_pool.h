/* A pool of unused buffers of one size. A client that sends one request at a time needs a buffer
 * only during a turn. With the pool, such a client takes 1.4 KB of memory instead of 10.5 KB. No
 * buffer is allocated in each turn, and the buffers are likely to be in the processor's cache. */
#pragma once

#include "base/util/buf.h"

enum {
    BUF_POOL_SIZE = 16 * 1024, /* size of each buffer in bytes */
    /* Maximum number of unused buffers (16 MiB). A message to many subscribers needs a buffer for
     * each of them. */
    BUF_POOL_SPARES_MAX = 1024,
    BUF_POOL_SPARES_KEPT = 64, /* number of unused buffers that buf_pool_trim keeps (1 MiB) */
};

/* All zero is valid and empty. */
struct buf_pool {
    uint8_t *spares[BUF_POOL_SPARES_MAX];
    size_t count;
    size_t count_min; /* smallest `count` since the last buf_pool_trim */
};

void buf_pool_free(struct buf_pool *pool);

/* Frees the buffers that were not used since the last call, except BUF_POOL_SPARES_KEPT. */
void buf_pool_trim(struct buf_pool *pool);

/* Gives `buf` a memory block of BUF_POOL_SIZE bytes, which comes from the pool if the pool has one.
 * `buf` must not have any memory. pool NULL: allocates the block. */
void buf_pool_allocate(struct buf_pool *pool, struct buf *buf);

/* Deletes the content of `buf` and returns its memory to the pool. pool NULL: frees the memory. */
void buf_pool_release(struct buf_pool *pool, struct buf *buf);

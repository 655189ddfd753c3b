/* Lists the keys in memory with their last uses (router/forward/read_sample.h), in passes over the
 * tables of a shard. The objects record their uses anyway, so commands pay nothing for this. */
#pragma once

#include "data/keyspace/cache.h"

enum {
    KEY_USES_SLICE_OBJECTS = 4096, /* a slice examines about this many objects */
    /* A pass waits this long for each examined object, which takes about 0.1 µs. */
    KEY_USES_PAUSE_US = 12,
};

/* The position of a pass. All zero: its beginning. */
struct key_uses_cursor {
    uint32_t database; /* DATABASE_MAX: the pass has ended */
    uint64_t position; /* a cursor of table_read_slice */
};

static inline bool key_uses_has_ended(struct key_uses_cursor cursor)
{
    return cursor.database >= DATABASE_MAX;
}

/* Returns whether a cursor from another node can be used (L11). */
static inline bool key_uses_cursor_is_valid(struct key_uses_cursor cursor)
{
    return cursor.database <= DATABASE_MAX && cursor.position >> TABLE_CURSOR_BITS == 0;
}

/* Only keys within both limits are listed. */
struct key_uses_filter {
    uint32_t idle_max;  /* in units of cache->clock */
    uint64_t score_max; /* of key_uses_score */
};

/* Appends the next slice to `uses`, at most KEY_USES_SIZE_MAX bytes, and advances the cursor.
 * Returns the number of examined objects. The tables may change between two calls. */
uint32_t key_uses_append_slice(const struct object_cache *cache, struct key_uses_cursor *cursor,
                               struct key_uses_filter filter, struct buf *uses);

/* Returns a number that is lower for the more valuable key. access: as in struct object. */
uint64_t key_uses_score(const struct object_cache *cache, uint32_t access);

/* An estimate from some random objects. All zero if there are no objects. */
struct key_uses_estimate {
    uint64_t score;    /* the given share of the objects has at most this score */
    uint64_t use_size; /* average bytes of a listed key */
};
struct key_uses_estimate key_uses_estimate(const struct object_cache *cache, double share,
                                           struct prng *prng);

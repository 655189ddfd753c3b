/* A set of shard ids. All zero is the empty set. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/util/assert.h"

enum { SHARD_SET_MAX = 1024 };

struct shard_set {
    uint64_t words[SHARD_SET_MAX / 64];
};

static inline void shard_set_add(struct shard_set *set, uint32_t id)
{
    ASSERT(id < SHARD_SET_MAX);
    set->words[id / 64] |= 1ULL << (id % 64);
}

static inline void shard_set_remove(struct shard_set *set, uint32_t id)
{
    ASSERT(id < SHARD_SET_MAX);
    set->words[id / 64] &= ~(1ULL << (id % 64));
}

static inline bool shard_set_has(const struct shard_set *set, uint32_t id)
{
    ASSERT(id < SHARD_SET_MAX);
    return (set->words[id / 64] >> (id % 64) & 1) != 0;
}

/* Returns the lowest member that is at least `from`, or `end` if there is none. REQUIRES: all
 * members are below `end`. */
static inline uint32_t shard_set_next(const struct shard_set *set, uint32_t from, uint32_t end)
{
    for (; from < end; from = (from | 63) + 1) {
        uint64_t rest = set->words[from / 64] >> (from % 64);
        if (rest != 0)
            return from + (uint32_t)__builtin_ctzll(rest);
    }
    return end;
}

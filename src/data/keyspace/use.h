/* How recently and how often objects were used. The server needs this to choose the objects that
 * leave memory, and the keys that are evicted.
 *
 * The field object.access has one of two formats, depending on the policy:
 *
 *   policies that count uses    time:24 in units of 2^18 µs, counter:8
 *   all others                  time:32 in units of 2^16 µs, like cache->clock
 *
 * The counter grows logarithmically and decays with time, as in Redis: a counter of c grows with
 * the probability 1 / ((c - 5) * log_factor + 1). After a change of the policy, old fields are read
 * in the new format until their objects are used again.
 *
 * The fields of cold keys are lost. struct cold_uses keeps one byte for each of them. */
#pragma once

#include "data/keyspace/object.h"

enum cache_order {
    CACHE_ORDER_RECENCY = 0, /* the least recently used object is removed first */
    CACHE_ORDER_FREQUENCY,   /* the least frequently used object */
    CACHE_ORDER_DENSITY,     /* the object with the fewest uses per byte and time */
    CACHE_ORDER_RANDOM,
    CACHE_ORDER_EXPIRY, /* the object that expires first */
};

/* The rules by which keys are evicted. All zero: no key is evicted, and the least recently used
 * objects leave memory first. */
struct cache_policy {
    enum cache_order order;
    bool is_evicting;
    bool only_expiring; /* only keys with an expiry are evicted */
    bool ignores_reads; /* only commands that may write count as uses */
    uint32_t samples;   /* the directive maxmemory-samples */
    uint32_t log_factor;
    uint32_t decay_minutes; /* 0: the counters do not decay */
};

enum { USE_COUNTER_FIRST = 5 }; /* counter of a new key */

static inline bool use_is_counted(const struct cache_policy *policy)
{
    return policy->order == CACHE_ORDER_FREQUENCY || policy->order == CACHE_ORDER_DENSITY;
}

/* Returns the field `access` of an object with this counter that is used now. */
uint32_t use_with_counter(const struct cache_policy *policy, uint32_t clock, uint8_t counter);

/* Returns the field `access` of a counted object after one more use. random: a new random
 * number. */
uint32_t use_count(const struct cache_policy *policy, uint32_t clock, uint32_t access,
                   uint64_t random);

/* Returns the field `access` of an object after one more use. */
static inline uint32_t use_next(const struct cache_policy *policy, uint32_t clock, uint32_t access,
                                uint64_t random)
{
    return use_is_counted(policy) ? use_count(policy, clock, access, random) : clock;
}

/* Returns the counter after its decay. REQUIRES: the policy counts uses. */
uint8_t use_counter(const struct cache_policy *policy, uint32_t clock, uint32_t access);

/* Returns the field `access` of an object that was last used `idle` units of cache->clock ago. */
uint32_t use_with_idle(const struct cache_policy *policy, uint32_t clock, uint32_t access,
                       uint32_t idle);

/* Returns how long the object was not used, in units of cache->clock. */
uint32_t use_idle(const struct cache_policy *policy, uint32_t clock, uint32_t access);

/* Returns a number that is higher if the object should leave memory, or be evicted, earlier.
 * `size`: bytes of the key and its value. With CACHE_ORDER_RANDOM and CACHE_ORDER_EXPIRY, the
 * result depends on the recency. */
uint64_t use_score(const struct cache_policy *policy, uint32_t clock, uint32_t access,
                   uint64_t size);

/* ---- cold keys ---- */

enum { COLD_USES_PARTS = 256 };

/* One byte for each key that has left memory, in an array that is indexed by the key's hash. Two
 * keys may share a byte, which then describes the one that left memory later. So the array needs 2
 * to 4 bytes per key, and choosing a cold key for eviction needs no exact data.
 *
 * A byte is a rank in units of `epoch`, which advances with time or with the number of keys that
 * leave memory. The rank of a key therefore sinks while the key stays cold. Bytes that have sunk
 * far are raised, so that they do not wrap around. The byte 0 means that nothing is known about the
 * key, for instance after a restart. */
struct cold_uses {
    struct cold_uses_part {
        uint8_t *ranks; /* NULL until the first key */
        uint32_t mask;
    } parts[COLD_USES_PARTS];
    uint64_t memory;
    uint64_t recorded;     /* number of keys since the last advance */
    uint32_t epoch_period; /* the time of the last advance, in units of the policy's decay */
    uint32_t next_part;    /* the next part whose sunken ranks are raised */
    uint8_t epoch;
};

void cold_uses_free(struct cold_uses *uses); /* NULL is legal */

/* Records the last use of a key that leaves memory. keys: number of existing keys. */
void cold_uses_record(struct cold_uses *uses, const struct cache_policy *policy, uint32_t clock,
                      uint64_t order, uint64_t keys, uint32_t access);

/* Returns the rank of a cold key, -128 to 127. The key with the lowest rank should be evicted
 * first. -128: nothing is known. */
int cold_uses_rank(const struct cold_uses *uses, uint64_t order);

/* Returns the counter that a key gets when it is loaded again. */
uint8_t cold_uses_counter(const struct cold_uses *uses, uint64_t order);

/* The time of the last use of a key and its counter of uses, for OBJECT and RESTORE. See call.h and
 * data/keyspace/use.h. */
#include "commands/core/call.h"
#include "data/keyspace/cache.h"

/* cache->clock and object.access are times in units of 2^16 µs (about 0.07 s). */
int64_t call_idle_seconds(const struct call *c, const struct object *object)
{
    uint32_t idle = use_idle(&c->shard.cache->policy, c->shard.cache->clock,
                             cache_access(c->shard.cache, object));
    return (int64_t)(((uint64_t)idle << 16) / 1000000);
}

bool call_counts_uses(const struct call *c)
{
    return use_is_counted(&c->shard.cache->policy);
}

bool call_measures_idle_time(const struct call *c)
{
    return c->shard.cache->policy.order != CACHE_ORDER_FREQUENCY;
}

uint8_t call_use_counter(const struct call *c, const struct object *object)
{
    return use_counter(&c->shard.cache->policy, c->shard.cache->clock,
                       cache_access(c->shard.cache, object));
}

void call_set_use_counter(const struct call *c, struct object *object, int counter)
{
    ASSERT(counter >= -1 && counter <= UINT8_MAX);
    if (call_counts_uses(c))
        cache_set_access(c->shard.cache, object,
                         use_with_counter(&c->shard.cache->policy, c->shard.cache->clock,
                                          counter < 0 ? USE_COUNTER_FIRST : (uint8_t)counter));
}

void call_set_idle_seconds(const struct call *c, struct object *object, int64_t seconds)
{
    ASSERT(seconds >= 0);
    if (c->shard.cache->policy.order == CACHE_ORDER_FREQUENCY)
        return;
    const int64_t seconds_max = ((int64_t)UINT32_MAX << 16) / 1000000;
    uint64_t idle_us = (uint64_t)(seconds < seconds_max ? seconds : seconds_max) * 1000000;
    cache_set_access(c->shard.cache, object,
                     use_with_idle(&c->shard.cache->policy, c->shard.cache->clock,
                                   cache_access(c->shard.cache, object),
                                   (uint32_t)((idle_us + UINT16_MAX) >> 16)));
}

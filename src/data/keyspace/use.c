#include "data/keyspace/use.h"

#include "base/util/assert.h"
#include "base/util/mem.h"

enum {
    TIME_BITS = 24, /* of object.access, if uses are counted */
    TIME_MASK = (1 << TIME_BITS) - 1,
    CLOCK_SHIFT = 2, /* a unit of this time has four units of cache->clock */
    COUNTER_MAX = 255,
    DENSITY_UNIT = 4096, /* scales the quotient of CACHE_ORDER_DENSITY, which would be too coarse */

    COLD_PART_MIN = 64,
    COLD_SLOTS_PER_KEY = 2,
    COLD_EPOCHS = 32, /* the epoch advances when a 32nd of all keys has left memory */
    COLD_RECORDED_MIN = 64,
    COLD_LEVEL_MAX = 100,  /* highest rank of a key that has just left memory */
    COLD_RANK_MIN = -80,   /* lower ranks are raised to this one */
    COLD_RAISED_PARTS = 8, /* parts whose ranks are raised at each advance: all in 32 advances */
    COLD_UNKNOWN = -128,
};

_Static_assert(COLD_RANK_MIN - COLD_USES_PARTS / COLD_RAISED_PARTS > COLD_UNKNOWN,
               "a rank is raised before it can wrap around");

/* ---- objects in memory ---- */

static uint32_t elapsed_units(uint32_t clock, uint32_t access)
{
    return ((clock >> CLOCK_SHIFT) - (access >> 8)) & TIME_MASK;
}

/* Returns the full minutes at this time. Redis compares such numbers, and not exact durations. So
 * the counter of a key that is used more than once per minute decays, too. */
static uint64_t minutes_at(uint64_t units)
{
    return (units << (16 + CLOCK_SHIFT)) / 60000000;
}

uint32_t use_with_counter(const struct cache_policy *policy, uint32_t clock, uint8_t counter)
{
    if (!use_is_counted(policy))
        return clock;
    return (clock >> CLOCK_SHIFT) << 8 | counter;
}

uint32_t use_with_idle(const struct cache_policy *policy, uint32_t clock, uint32_t access,
                       uint32_t idle)
{
    return use_is_counted(policy) ? use_with_counter(policy, clock - idle, (uint8_t)access)
                                  : clock - idle;
}

uint8_t use_counter(const struct cache_policy *policy, uint32_t clock, uint32_t access)
{
    ASSERT(use_is_counted(policy));
    uint8_t counter = (uint8_t)access;
    if (policy->decay_minutes == 0)
        return counter;
    uint64_t now = clock >> CLOCK_SHIFT;
    uint64_t elapsed = elapsed_units(clock, access);
    uint64_t then = elapsed < now ? now - elapsed : 0;
    uint64_t periods = (minutes_at(now) - minutes_at(then)) / policy->decay_minutes;
    return periods < counter ? (uint8_t)(counter - periods) : 0;
}

uint32_t use_count(const struct cache_policy *policy, uint32_t clock, uint32_t access,
                   uint64_t random)
{
    uint8_t counter = use_counter(policy, clock, access);
    uint64_t base = counter > USE_COUNTER_FIRST ? counter - USE_COUNTER_FIRST : 0;
    uint64_t odds = base * policy->log_factor + 1;
    bool grows = counter < COUNTER_MAX && (random >> 32) * odds < 1ULL << 32;
    return use_with_counter(policy, clock, (uint8_t)(counter + grows));
}

uint32_t use_idle(const struct cache_policy *policy, uint32_t clock, uint32_t access)
{
    return use_is_counted(policy) ? elapsed_units(clock, access) << CLOCK_SHIFT : clock - access;
}

uint64_t use_score(const struct cache_policy *policy, uint32_t clock, uint32_t access,
                   uint64_t size)
{
    uint64_t idle = use_idle(policy, clock, access);
    if (policy->order == CACHE_ORDER_FREQUENCY)
        /* Among objects with the same counter, the least recently used one has the highest
         * score. */
        return (uint64_t)(COUNTER_MAX - use_counter(policy, clock, access)) << 32 | idle;
    if (policy->order == CACHE_ORDER_DENSITY)
        return (idle + 1) * size * DENSITY_UNIT / (1U + use_counter(policy, clock, access));
    return idle;
}

/* ---- cold keys ---- */

void cold_uses_free(struct cold_uses *uses)
{
    if (uses == NULL)
        return;
    for (int i = 0; i < COLD_USES_PARTS; i++)
        mem_free(uses->parts[i].ranks);
    mem_free(uses);
}

/* The lower 48 bits of `order` are a hash of the key. */
static uint32_t part_of(uint64_t order)
{
    return order % COLD_USES_PARTS;
}

static uint8_t *find_rank(const struct cold_uses_part *part, uint64_t order)
{
    return &part->ranks[(order / COLD_USES_PARTS) & part->mask];
}

/* Doubles a part. An index in the larger part ends with the same bits, so both halves begin as
 * copies of the old part. */
static void grow_part(struct cold_uses *uses, struct cold_uses_part *part)
{
    uint32_t size = part->ranks == NULL ? 0 : part->mask + 1;
    uint32_t larger = size == 0 ? COLD_PART_MIN : 2 * size;
    uint8_t *ranks = mem_zero(larger);
    if (size > 0) {
        memcpy(ranks, part->ranks, size);
        memcpy(ranks + size, part->ranks, size);
        mem_free(part->ranks);
    }
    part->ranks = ranks;
    part->mask = larger - 1;
    uses->memory += larger - size;
}

static int rank_of_byte(const struct cold_uses *uses, uint8_t byte)
{
    return byte == 0 ? COLD_UNKNOWN : (int8_t)(byte - uses->epoch);
}

static uint8_t byte_of_rank(const struct cold_uses *uses, int rank)
{
    ASSERT(rank > COLD_UNKNOWN && rank <= COLD_LEVEL_MAX);
    uint8_t byte = (uint8_t)(uses->epoch + rank);
    return byte == 0 ? UINT8_MAX : byte;
}

static void raise_sunken_ranks(struct cold_uses *uses, struct cold_uses_part *part)
{
    uint8_t lowest = byte_of_rank(uses, COLD_RANK_MIN);
    for (uint32_t i = 0; part->ranks != NULL && i <= part->mask; i++) {
        if (part->ranks[i] != 0 && rank_of_byte(uses, part->ranks[i]) < COLD_RANK_MIN)
            part->ranks[i] = lowest;
    }
}

static void advance_epoch(struct cold_uses *uses)
{
    uses->epoch++;
    uses->recorded = 0;
    for (int i = 0; i < COLD_RAISED_PARTS; i++) {
        raise_sunken_ranks(uses, &uses->parts[uses->next_part]);
        uses->next_part = (uses->next_part + 1) % COLD_USES_PARTS;
    }
}

/* With CACHE_ORDER_FREQUENCY, the ranks decay like the counters. Otherwise they sink with the
 * number of keys that leave memory. */
static void advance_if_due(struct cold_uses *uses, const struct cache_policy *policy,
                           uint32_t clock, uint64_t keys)
{
    if (policy->order != CACHE_ORDER_FREQUENCY) {
        uses->recorded++;
        if (uses->recorded >= COLD_RECORDED_MIN && uses->recorded >= keys / COLD_EPOCHS)
            advance_epoch(uses);
        return;
    }
    if (policy->decay_minutes == 0)
        return;
    uint32_t period = (uint32_t)(minutes_at(clock >> CLOCK_SHIFT) / policy->decay_minutes);
    uint32_t periods = period - uses->epoch_period;
    uses->epoch_period = period;
    for (uint32_t i = 0; i < periods && i < COUNTER_MAX; i++)
        advance_epoch(uses);
}

/* Returns the rank of a key that leaves memory now. */
static int level_of(const struct cache_policy *policy, uint32_t clock, uint32_t access)
{
    if (!use_is_counted(policy))
        return 0;
    int counter = use_counter(policy, clock, access);
    int level = policy->order == CACHE_ORDER_FREQUENCY ? counter : counter / 4;
    return level < COLD_LEVEL_MAX ? level : COLD_LEVEL_MAX;
}

void cold_uses_record(struct cold_uses *uses, const struct cache_policy *policy, uint32_t clock,
                      uint64_t order, uint64_t keys, uint32_t access)
{
    struct cold_uses_part *part = &uses->parts[part_of(order)];
    advance_if_due(uses, policy, clock, keys);
    while (part->ranks == NULL || part->mask + 1 < keys * COLD_SLOTS_PER_KEY / COLD_USES_PARTS)
        grow_part(uses, part);
    *find_rank(part, order) = byte_of_rank(uses, level_of(policy, clock, access));
}

int cold_uses_rank(const struct cold_uses *uses, uint64_t order)
{
    const struct cold_uses_part *part = &uses->parts[part_of(order)];
    return part->ranks == NULL ? COLD_UNKNOWN : rank_of_byte(uses, *find_rank(part, order));
}

uint8_t cold_uses_counter(const struct cold_uses *uses, uint64_t order)
{
    int rank = cold_uses_rank(uses, order);
    if (rank == COLD_UNKNOWN)
        return USE_COUNTER_FIRST;
    return rank > 0 ? (uint8_t)rank : 0;
}

/* Buckets and fingerprints of the cuckoo filter. The lower 32 bits of a hash choose the first
 * bucket, and the upper 16 bits are the fingerprint. The second bucket depends only on the first
 * one and the fingerprint, so a fingerprint can move between its two buckets although the hash
 * itself is not stored. */
#include "data/keyspace/filter.h"

#include <string.h>

#include "base/util/assert.h"
#include "base/util/mem.h"
#include "base/util/prng.h"

enum {
    BUCKET_SLOTS = 4,
    LEVEL_BUCKETS_MIN = 256,
    LEVEL_BUCKETS_MAX = 1 << 30,
    LEVELS_MAX = 23, /* each level has twice the buckets of the previous one */
    /* Maximum size of the first level: 32 MB. The expected number of hashes may be far too high. */
    FIRST_BUCKETS_MAX = 1 << 22,
    KICKS_MAX = 128, /* a level counts as full after this many moved fingerprints */
};

struct level {
    uint16_t *slots; /* buckets * BUCKET_SLOTS fingerprints; 0 is an empty slot */
    uint64_t mask;   /* number of buckets - 1 */
    uint64_t count;
};

struct filter {
    struct level levels[LEVELS_MAX];
    int level_count;
    struct prng prng;
};

/* Returns the upper 16 bits of the hash. If they are 0, returns 1, because 0 marks an empty
 * slot. */
static uint16_t fingerprint_of(uint64_t hash48)
{
    uint16_t fingerprint = (uint16_t)(hash48 >> 32);
    return fingerprint == 0 ? 1 : fingerprint;
}

/* A fingerprint may be in one of two buckets. Given one of them, this function returns the other.
 * The multiplier spreads the 16 bits of the fingerprint over tables of any size. */
static uint64_t other_bucket(const struct level *level, uint64_t bucket, uint16_t fingerprint)
{
    ASSERT(fingerprint != 0 && bucket <= level->mask);
    return (bucket ^ (fingerprint * 0x5bd1e9955bd1e995ULL >> 20)) & level->mask;
}

static uint64_t first_bucket(const struct level *level, uint64_t hash48)
{
    return (hash48 & 0xffffffff) & level->mask;
}

static uint64_t slot_count_of(const struct level *level)
{
    return (level->mask + 1) * BUCKET_SLOTS;
}

/* Returns how many slots of a level may be used: 15/16 of them. In a fuller level, adding a hash
 * takes too many displacements. */
static uint64_t max_used_slots(uint64_t slots)
{
    return slots - slots / 16;
}

static void add_level(struct filter *filter, uint64_t buckets)
{
    ASSERT(buckets > 0 && (buckets & (buckets - 1)) == 0);
    ASSERT(filter->level_count < LEVELS_MAX && buckets <= LEVEL_BUCKETS_MAX);
    filter->levels[filter->level_count++] = (struct level){
        .slots = mem_zero(buckets * BUCKET_SLOTS * sizeof(uint16_t)),
        .mask = buckets - 1,
    };
}

struct filter *filter_new(uint64_t expected)
{
    struct filter *filter = mem_zero(sizeof(*filter));
    filter->prng = prng_init(1);
    uint64_t buckets = LEVEL_BUCKETS_MIN;
    while (max_used_slots(buckets * BUCKET_SLOTS) < expected && buckets < FIRST_BUCKETS_MAX)
        buckets *= 2;
    add_level(filter, buckets);
    ASSERT(filter->level_count == 1);
    return filter;
}

void filter_free(struct filter *filter)
{
    if (filter == NULL)
        return;
    ASSERT(filter->level_count > 0);
    for (int i = 0; i < filter->level_count; i++)
        mem_free(filter->levels[i].slots);
    mem_free(filter);
}

/* All four slots are compared at once: the subtraction borrows from a slot only if it is 0. */
static bool bucket_has(const struct level *level, uint64_t bucket, uint16_t fingerprint)
{
    const uint64_t ones = 0x0001000100010001;
    uint64_t slots;
    _Static_assert(sizeof(slots) == BUCKET_SLOTS * sizeof(uint16_t), "a bucket is one word");
    memcpy(&slots, level->slots + bucket * BUCKET_SLOTS, sizeof(slots));
    slots ^= fingerprint * ones;
    return ((slots - ones) & ~slots & ones << 15) != 0;
}

static uint16_t *find_in_bucket(const struct level *level, uint64_t bucket, uint16_t fingerprint)
{
    ASSERT(bucket <= level->mask);
    if (!bucket_has(level, bucket, fingerprint))
        return NULL;
    uint16_t *slot = level->slots + bucket * BUCKET_SLOTS;
    while (*slot != fingerprint)
        slot++;
    return slot;
}

/* Returns the slot with the fingerprint in one of the two candidate buckets, or NULL. */
static uint16_t *find_in_level(const struct level *level, uint64_t hash48, uint16_t fingerprint)
{
    ASSERT(fingerprint != 0); /* 0 would match an empty slot */
    uint64_t bucket = first_bucket(level, hash48);
    uint16_t *slot = find_in_bucket(level, bucket, fingerprint);
    return slot != NULL
               ? slot
               : find_in_bucket(level, other_bucket(level, bucket, fingerprint), fingerprint);
}

bool filter_may_have(const struct filter *filter, uint64_t hash48)
{
    ASSERT(filter->level_count > 0);
    uint16_t fingerprint = fingerprint_of(hash48);
    for (int i = filter->level_count - 1; i >= 0; i--) {
        const struct level *level = &filter->levels[i];
        uint64_t bucket = first_bucket(level, hash48);
        if (bucket_has(level, bucket, fingerprint) ||
            bucket_has(level, other_bucket(level, bucket, fingerprint), fingerprint))
            return true;
    }
    return false;
}

/* The two newest levels have three quarters of all slots. */
void filter_prefetch(const struct filter *filter, uint64_t hash48)
{
    for (int i = filter->level_count - 1; i >= 0 && i >= filter->level_count - 2; i--) {
        const struct level *level = &filter->levels[i];
        uint64_t bucket = first_bucket(level, hash48);
        __builtin_prefetch(level->slots + bucket * BUCKET_SLOTS);
        bucket = other_bucket(level, bucket, fingerprint_of(hash48));
        __builtin_prefetch(level->slots + bucket * BUCKET_SLOTS);
    }
}

/* Adds a fingerprint to a full bucket: moves random fingerprints to their other buckets until one
 * of them finds an empty slot. If none does, undoes all moves and returns false. So no fingerprint
 * is ever lost: a lost fingerprint would answer "certainly absent" for a key that exists. */
static bool add_by_displacing(struct filter *filter, struct level *level, uint64_t bucket,
                              uint16_t fingerprint)
{
    ASSERT(fingerprint != 0 && bucket <= level->mask);
    const uint16_t added = fingerprint;
    uint16_t *path[KICKS_MAX];
    for (int kicks = 0; kicks < KICKS_MAX; kicks++) {
        uint16_t *victim =
            level->slots + bucket * BUCKET_SLOTS + prng_below(&filter->prng, BUCKET_SLOTS);
        uint16_t displaced = *victim;
        *victim = fingerprint;
        path[kicks] = victim;
        fingerprint = displaced;
        bucket = other_bucket(level, bucket, fingerprint);
        uint16_t *slot = find_in_bucket(level, bucket, 0);
        if (slot != NULL) {
            *slot = fingerprint;
            return true;
        }
    }
    for (int i = KICKS_MAX - 1; i >= 0; i--) {
        uint16_t displaced = *path[i];
        *path[i] = fingerprint;
        fingerprint = displaced;
    }
    ASSERT(fingerprint == added); /* all moves are undone */
    return false;
}

/* Adds a hash to one level. Returns false if the level has no room for it. */
static bool add_to_level(struct filter *filter, struct level *level, uint64_t hash48,
                         uint16_t fingerprint)
{
    ASSERT(fingerprint != 0 && level->count <= slot_count_of(level));
    if (level->count >= max_used_slots(slot_count_of(level)))
        return false;
    uint64_t bucket = first_bucket(level, hash48);
    uint16_t *slot = find_in_bucket(level, bucket, 0);
    if (slot == NULL)
        slot = find_in_bucket(level, other_bucket(level, bucket, fingerprint), 0);
    if (slot != NULL)
        *slot = fingerprint;
    else if (!add_by_displacing(filter, level, bucket, fingerprint))
        return false;
    level->count++;
    return true;
}

static uint64_t count_slots(const struct filter *filter)
{
    ASSERT(filter->level_count > 0 && filter->level_count <= LEVELS_MAX);
    uint64_t slots = 0;
    for (int i = 0; i < filter->level_count; i++)
        slots += slot_count_of(&filter->levels[i]);
    return slots;
}

/* True if another level may be added: the filter is small, or a quarter of its slots are in use. A
 * new level has at most twice the existing slots, so the filter afterwards has at most 12 slots for
 * each hash. */
static bool may_add_level(const struct filter *filter)
{
    ASSERT(filter->level_count > 0);
    uint64_t slots = count_slots(filter);
    uint64_t more = 2 * slot_count_of(&filter->levels[filter->level_count - 1]);
    return more <= (uint64_t)LEVEL_BUCKETS_MAX * BUCKET_SLOTS &&
           (slots + more <= FILTER_SMALL_SLOTS || filter_count(filter) >= slots / 4);
}

/* Adds the hash to the largest level that has room. If no level has room, adds a new level. */
bool filter_add(struct filter *filter, uint64_t hash48)
{
    ASSERT(filter->level_count > 0 && filter->level_count <= LEVELS_MAX);
    uint16_t fingerprint = fingerprint_of(hash48);
    for (int i = filter->level_count - 1; i >= 0; i--) {
        if (add_to_level(filter, &filter->levels[i], hash48, fingerprint))
            return true;
    }
    if (!may_add_level(filter))
        return false;
    add_level(filter, 2 * (filter->levels[filter->level_count - 1].mask + 1));
    bool added =
        add_to_level(filter, &filter->levels[filter->level_count - 1], hash48, fingerprint);
    ASSERT(added); /* an empty level has room for every hash */
    return true;
}

bool filter_remove(struct filter *filter, uint64_t hash48)
{
    ASSERT(filter->level_count > 0);
    uint16_t fingerprint = fingerprint_of(hash48);
    for (int i = filter->level_count - 1; i >= 0; i--) {
        struct level *level = &filter->levels[i];
        uint16_t *slot = level->count > 0 ? find_in_level(level, hash48, fingerprint) : NULL;
        if (slot == NULL)
            continue;
        *slot = 0;
        level->count--;
        return true;
    }
    return false;
}

uint64_t filter_count(const struct filter *filter)
{
    ASSERT(filter->level_count > 0);
    uint64_t count = 0;
    for (int i = 0; i < filter->level_count; i++)
        count += filter->levels[i].count;
    return count;
}

uint64_t filter_memory(const struct filter *filter)
{
    return sizeof(*filter) + count_slots(filter) * sizeof(uint16_t);
}

bool filter_is_oversized(const struct filter *filter)
{
    /* Each turn calls this function for all databases, and most of them are empty. */
    if (filter->level_count == 1 && slot_count_of(&filter->levels[0]) <= FILTER_SMALL_SLOTS)
        return false;
    uint64_t slots = count_slots(filter);
    return slots > FILTER_SMALL_SLOTS && filter_count(filter) < slots / FILTER_OVERSIZE;
}

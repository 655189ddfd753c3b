#include "exec/background/evict.h"

#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "exec/background/background.h"
#include "exec/background/victim_search.h"
#include "exec/catalog/following.h"
#include "exec/state/events.h"
#include "exec/state/leader.h"
#include "exec/state/loan.h"
#include "exec/state/open_entry.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"
#include "data/keyspace/cache_pages.h"

enum {
    EVICTIONS_PER_TURN = 4000, /* of all shards together; about 10 ms */
    /* After an eviction, this part of the limit is free, so that not each request has to evict. */
    RESERVE_SHARE = 1024,
    RESERVE_MAX = 256 << 10,
    /* Keys are evicted earlier if this takes longer: if they are not in memory, or if they make
     * room for another shard. */
    EARLY_RESERVE_SHARE = 64,
    EARLY_RESERVE_MAX = 64 << 20,
    /* If less than this share of the keys is not in memory, keys in memory are evicted instead. */
    COLD_SHARE_MIN = 8,
    /* If less than this share of the keys has an expiry, and only such keys may be evicted, they
     * are searched in LevelDB: comparing random objects in memory would take too long. */
    EXPIRING_SHARE_MIN = 32,
    TOKEN_SHARE = 16, /* the part of the memory for the objects of tokens */
    /* How long writes wait for other shards that evict nothing, for instance without a leader. */
    OTHER_SHARDS_WAIT_US = 3 * 1000 * 1000,
};

/* Evicted objects stay in memory as tombstones until their log entry is applied. Their bytes are
 * counted here, because otherwise the same bytes would be evicted again. */
struct evicted {
    uint64_t index; /* all bytes belong to entries up to this one */
    uint64_t bytes;
};

struct eviction {
    struct evicted older, newer;
    /* Recorded size of the keys that the open entry evicts: keyspace.size does not include it
     * yet. */
    struct evicted open;
    /* No check is necessary while the open entry `checked_index` has fewer bytes than this. */
    uint64_t checked_index;
    size_t checked_until;
    uint64_t floor, floor_until_us; /* see limit_large_excess */
    uint64_t lead_term;             /* Everything above is void in another leadership. */
    uint32_t left;                  /* evictions that are still possible in this turn */
    uint64_t turn_us;
};

static struct eviction *get_eviction(struct exec_shard *es)
{
    if (background_of(es)->eviction == NULL)
        background_of(es)->eviction = mem_zero(sizeof(*background_of(es)->eviction));
    if (background_of(es)->eviction->lead_term != es->leadership.term)
        *background_of(es)->eviction = (struct eviction){.lead_term = es->leadership.term};
    if (background_of(es)->eviction->turn_us != es->exec->now.boot_us) {
        background_of(es)->eviction->turn_us = es->exec->now.boot_us;
        background_of(es)->eviction->left = EVICTIONS_PER_TURN / es->exec->shard_count + 1;
    }
    return background_of(es)->eviction;
}

/* ---- measuring ---- */

/* Returns the memory of the tombstones that evictions have left. */
static uint64_t tombstone_memory(const struct exec_shard *es)
{
    const struct eviction *eviction = background_of(es)->eviction;
    uint64_t applied = shard_applied_index(es->shard);
    if (eviction == NULL || eviction->lead_term != es->leadership.term)
        return 0;
    return (eviction->older.index > applied ? eviction->older.bytes : 0) +
           (eviction->newer.index > applied ? eviction->newer.bytes : 0);
}

static uint64_t difference(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

uint64_t evict_token_memory_max(const struct exec_shard *es)
{
    if (NODE_MUTANT(tokens_take_all_memory))
        return UINT64_MAX;
    return es->exec->limits.memory_max / TOKEN_SHARE / es->exec->shard_count;
}

static uint64_t memory_after_evictions(const struct exec_shard *es)
{
    struct shard_memory memory = loan_shard_memory(es);
    uint64_t surplus = difference(memory.tokens, evict_token_memory_max(es));
    return difference(memory.all - surplus, tombstone_memory(es));
}

/* The objects of other shards are paged out, and are no reason to evict keys (memory.c). */
static uint64_t memory_if_led(const struct exec_shard *es)
{
    return exec_leads(es) ? memory_after_evictions(es) : 0;
}

static uint64_t data_of_shard(const struct exec_shard *es)
{
    const struct eviction *eviction = background_of(es)->eviction;
    bool has_open = eviction != NULL && eviction->lead_term == es->leadership.term &&
                    open_entry_exists(es, eviction->open.index);
    return difference(loan_shard_data_size(es), has_open ? eviction->open.bytes : 0);
}

uint64_t evict_remaining_memory(const struct exec *exec)
{
    return activity_sum_of_sizes(exec, SHARD_SIZE_MEMORY, memory_after_evictions);
}

struct shard_sizes evict_measure_sizes(const struct exec_shard *es)
{
    uint64_t memory = memory_after_evictions(es);
    return (struct shard_sizes){{[SHARD_SIZE_DATA] = data_of_shard(es),
                                 [SHARD_SIZE_MEMORY] = memory,
                                 [SHARD_SIZE_LED_MEMORY] = exec_leads(es) ? memory : 0}};
}

/* The bytes of all shards together. They are measured once for several shards: otherwise the time
 * of a turn would grow with the square of the number of shards. */
struct usage {
    uint64_t data;
    uint64_t memory; /* of the shards that this node leads; 0 unless memory_max limits it */
};

static struct usage measure_usage(const struct exec *exec)
{
    return (struct usage){
        .data = activity_sum_of_sizes(exec, SHARD_SIZE_DATA, data_of_shard),
        .memory = exec->limits.evicts_from_memory
                      ? activity_sum_of_sizes(exec, SHARD_SIZE_LED_MEMORY, memory_if_led)
                      : 0,
    };
}

/* Returns whether the shards together have more bytes than the limits without the reserve. */
static bool exceeds_limits(const struct exec *exec, const struct usage *usage, uint64_t reserve)
{
    const struct exec_limits *limits = &exec->limits;
    return usage->data > difference(limits->data_max, reserve) ||
           (limits->evicts_from_memory && usage->memory > difference(limits->memory_max, reserve));
}

/* Returns how many of its `own` bytes a shard should free, so that the sum of all shards is at most
 * `max`. Each shard frees a part in proportion to its size. */
static uint64_t find_share(uint64_t own, uint64_t sum, uint64_t max)
{
    if (sum <= max || own == 0)
        return 0;
    ASSERT(own <= sum);
    return (uint64_t)((double)(sum - max) * ((double)own / (double)sum)) + 1;
}

/* What the shard must free. Both 0: nothing. */
struct excess {
    uint64_t data;
    uint64_t memory; /* only keys in memory help */
};

static bool is_over(struct excess excess)
{
    return excess.data > 0 || excess.memory > 0;
}

/* REQUIRES: the shard has not changed since `usage` was measured. */
static struct excess find_excess(const struct exec_shard *es, const struct usage *usage,
                                 uint64_t reserve)
{
    const struct exec_limits *limits = &es->exec->limits;
    struct excess excess = {0};
    if (!exceeds_limits(es->exec, usage, reserve))
        return excess;
    excess.data = find_share(data_of_shard(es), usage->data, difference(limits->data_max, reserve));
    if (limits->evicts_from_memory)
        excess.memory =
            find_share(memory_if_led(es), usage->memory, difference(limits->memory_max, reserve));
    return excess;
}

static uint64_t part_of_limit(const struct exec *exec, uint64_t share, uint64_t max)
{
    uint64_t part = exec->limits.data_max / share;
    return part < max ? part : max;
}

/* ---- keys in memory ---- */

/* Adds the evicted bytes to the newest group. When the older group is applied, the newer one takes
 * its place. */
static void count_tombstone(struct exec_shard *es, uint64_t bytes)
{
    struct eviction *eviction = get_eviction(es);
    if (eviction->older.index <= es->cache->released) {
        eviction->older = eviction->newer;
        eviction->newer = (struct evicted){0};
    }
    eviction->newer.index = es->cache->open_index;
    eviction->newer.bytes += bytes;
}

void evict_key_of_object(struct exec_shard *es, struct keyspace *keyspace, struct object *object)
{
    ASSERT(exec_leads(es) && object_is_present(object));
    ASSERT(!keyspace_is_internal(keyspace) || NODE_MUTANT(tokens_are_evicted)); /* L8 */
    es->exec->counters.evicted_keys++;
    open_entry_begin(es);
    struct eviction *eviction = get_eviction(es);
    if (eviction->open.index != es->cache->open_index)
        eviction->open = (struct evicted){.index = es->cache->open_index};
    eviction->open.bytes += cache_counted_size(es->cache, object);
    (void)events_record(es, keyspace->database, 'e', "evicted", object_key(object));
    count_tombstone(es, sizeof(*object) + object_key_size(object));
    cache_evict_key(es->cache, keyspace, object);
    open_entry_close_if_full(es);
}

/* Returns how many keys in memory have about this many bytes, but at least 1 and at most
 * CACHE_VICTIMS_MAX. */
static uint32_t keys_with_size(const struct exec_shard *es, uint64_t bytes)
{
    uint64_t count = (uint64_t)cache_count_keys(es->cache).in_memory + 1;
    uint64_t keys = bytes / (cache_memory(es->cache) / count + 1) + 1;
    return keys < CACHE_VICTIMS_MAX ? (uint32_t)keys : CACHE_VICTIMS_MAX;
}

/* Returns how many bytes the eviction frees, with the tombstone. A value that is not completely in
 * memory frees more data than memory. */
static uint64_t evict_and_measure(struct exec_shard *es, const struct cache_victim *victim)
{
    struct keyspace *keyspace = victim->keyspace;
    uint64_t before = keyspace->memory;
    size_t tombstone = sizeof(*victim->object) + object_key_size(victim->object);
    bool is_partial = victim->object->state == OBJECT_HEAD || object_is_paged(victim->object);
    uint64_t data = cache_counted_size(es->cache, victim->object);
    evict_key_of_object(es, keyspace, victim->object);
    return is_partial ? data : difference(before, keyspace->memory) + tombstone;
}

/* Evicts keys in memory whose score is at least score_min, until it has subtracted all of *bytes.
 * `eviction` has the budget of the turn. Returns false if it found no further such key. */
static bool evict_from_memory(struct exec_shard *es, struct eviction *eviction, uint64_t score_min,
                              uint64_t *bytes)
{
    while (*bytes > 0 && eviction->left > 0) {
        struct cache_victim victims[CACHE_VICTIMS_MAX];
        uint32_t count = cache_choose_victims(es->cache, prng_next(&es->exec->prng),
                                              keys_with_size(es, *bytes), victims);
        if (count == 0)
            return false;
        for (uint32_t i = 0; i < count && *bytes != 0 && eviction->left > 0; i++) {
            if (victims[i].score < score_min)
                return false;
            if (!locking_is_key_locked(es, victims[i].keyspace, object_key(victims[i].object)))
                *bytes = difference(*bytes, evict_and_measure(es, &victims[i]));
            eviction->left--;
        }
    }
    return true;
}

/* ---- deciding ---- */

/* Returns whether the next victim should be searched in LevelDB and not in memory. */
static bool should_search_rows(const struct exec_shard *es, const struct cache_key_counts *counts)
{
    if (es->cache->policy.only_expiring && counts->expiring < counts->all / EXPIRING_SHARE_MIN)
        return true;
    int64_t cold = counts->all - counts->in_memory;
    return cold > 0 && cold * COLD_SHARE_MIN >= counts->all;
}

/* Returns whether evictions can be written to the log now, clients are not paused, and the shard
 * follows no upstream, whose later commands need all keys. */
static bool may_evict_now(const struct exec_shard *es)
{
    const struct exec *exec = es->exec;
    return leader_may_change_shard(es) && exec_accepts_deletes(es) && !exec->env.keeps_expired &&
           !following_is_on(es) && !locking_is_whole_shard_locked(es) &&
           shard_backlog_bytes(es->shard) < exec->limits.backlog_max;
}

/* The policy applies to all keys together. If each shard evicted only its own keys, it would keep
 * the size that it had when the limit was reached, however much it is used later. So a random other
 * shard first gives up the keys that are worse than the next victim of this one. Returns how many
 * of the bytes remain. */
static uint64_t evict_worse_keys_of_other_shard(struct exec_shard *es, uint64_t bytes)
{
    struct exec *exec = es->exec;
    if (exec->shard_count == 1)
        return bytes;
    uint64_t distance = 1 + prng_next(&exec->prng) % (exec->shard_count - 1);
    struct exec_shard *other = &exec->shards[(es->id + distance) % exec->shard_count];
    if (!may_evict_now(other))
        return bytes;
    struct cache_key_counts counts = cache_count_keys(other->cache);
    struct cache_victim own;
    if (counts.in_memory == 0 || should_search_rows(other, &counts) ||
        cache_choose_victims(es->cache, prng_next(&exec->prng), 1, &own) == 0)
        return bytes;
    exec_activate(other);
    if (own.score < UINT64_MAX)
        (void)evict_from_memory(other, get_eviction(es), own.score + 1, &bytes);
    return bytes;
}

/* After the limit was lowered, all leaders evict at once, but each applies the entries of the
 * others late. Meanwhile it would evict its share again and again. So the first share is valid for
 * a while. */
static uint64_t limit_large_excess(struct exec_shard *es, uint64_t excess)
{
    enum { LARGE_SHARE = 16, VALID_US = 1000 * 1000 };
    const struct exec *exec = es->exec;
    struct eviction *eviction = get_eviction(es);
    uint64_t own = data_of_shard(es);
    if (excess <= own / LARGE_SHARE || exec->shard_count == 1 || leader_is_single_node(exec))
        return excess;
    if (exec->now.boot_us >= eviction->floor_until_us) {
        eviction->floor = difference(own, excess);
        eviction->floor_until_us = exec->now.boot_us + VALID_US;
    }
    uint64_t left = difference(own, eviction->floor);
    return left < excess ? left : excess;
}

/* Evicts some keys, or starts to search for them. Returns false if no key can be evicted. */
static bool evict_some(struct exec_shard *es, struct excess excess, uint64_t reserve)
{
    ASSERT(is_over(excess));
    const struct cache_policy *policy = &es->cache->policy;
    struct cache_key_counts counts = cache_count_keys(es->cache);
    if (!policy->is_evicting || (policy->only_expiring ? counts.expiring : counts.all) == 0)
        return false;
    if (excess.memory > 0 && counts.in_memory == 0)
        return false;
    bool searches =
        should_search_rows(es, &counts) && (excess.memory == 0 || policy->only_expiring);
    uint64_t wanted = (excess.memory > excess.data ? excess.memory : excess.data) + reserve;
    if (!searches)
        wanted = evict_worse_keys_of_other_shard(es, wanted);
    if (!searches && evict_from_memory(es, get_eviction(es), 0, &wanted))
        return true;
    /* A sample of objects may contain no victim although there are some: the others may be pinned
     * or already deleted, or only few keys may have an expiry. */
    return victim_search_continue(es, wanted) ||
           (searches && evict_from_memory(es, get_eviction(es), 0, &wanted)) ||
           !policy->only_expiring;
}

/* Returns whether a check in this entry has found enough room for what was added since. */
static bool has_checked_room(const struct exec_shard *es, const struct eviction *eviction)
{
    return es->cache->is_open && eviction->checked_index == es->cache->open_index &&
           es->cache->open_size < eviction->checked_until;
}

/* ---- shards without victims ---- */

/* The limits apply to all shards together. So a shard that has no key to evict gets room from the
 * others, which begin `early` bytes below the limits. Returns whether any other shard that this
 * node leads can evict keys. */
static bool evict_from_other_shards(const struct exec_shard *es, const struct usage *usage,
                                    uint64_t early)
{
    struct exec *exec = es->exec;
    uint64_t reserve = part_of_limit(exec, RESERVE_SHARE, RESERVE_MAX) / exec->shard_count;
    bool has_victims = false;
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        struct exec_shard *other = &exec->shards[id];
        if (other == es || !may_evict_now(other))
            continue;
        exec_activate(other);
        struct excess excess = find_excess(other, usage, early);
        has_victims |= is_over(excess) && evict_some(other, excess, reserve);
    }
    return has_victims;
}

/* The shard may have another leader, and may be lent. */
static bool has_evictable_keys(const struct exec_shard *es)
{
    const struct cache_policy *policy = &es->exec->limits.policy;
    struct cache_key_counts counts = loan_shard_key_counts(es);
    return policy->is_evicting && (policy->only_expiring ? counts.expiring : counts.all) > 0;
}

/* Returns whether evictions in other shards are going to make room. Those of other leaders reduce
 * the data, but not the memory of the shards that this node leads. */
static bool expects_room_from_others(const struct exec_shard *es, const struct usage *usage)
{
    const struct exec *exec = es->exec;
    uint64_t last_us = exec->background->eviction_progress.last_us;
    if (last_us != 0 && exec->now.boot_us - last_us >= OTHER_SHARDS_WAIT_US)
        return false;
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        const struct exec_shard *other = &exec->shards[id];
        if (other != es && (usage->data > exec->limits.data_max || exec_leads(other)) &&
            has_evictable_keys(other))
            return true;
    }
    return false;
}

/* For a shard that has found no victim, or is empty, and so has no share of the excess. */
static bool lacks_room(const struct exec_shard *es, const struct usage *usage)
{
    return exceeds_limits(es->exec, usage, 0) && !expects_room_from_others(es, usage);
}

/* Returns a shard that cannot free its share of the excess, whichever node leads it, or NULL. */
static const struct exec_shard *find_shard_without_victims(const struct exec *exec)
{
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        const struct exec_shard *es = &exec->shards[id];
        if (data_of_shard(es) > 0 && !has_evictable_keys(es))
            return es;
    }
    return NULL;
}

/* The writes of a shard without victims wait for the other leaders. These notice the excess when
 * they apply its entries, and also evict from their idle shards, which the turn would not visit.
 * The last entry of a leader is applied elsewhere only after its next heartbeat. So after the first
 * excess they keep a reserve; otherwise each write would wait for two heartbeats.
 * Returns whether keys may have been evicted. */
static bool evict_for_waiting_shards(const struct exec *exec, const struct usage *usage)
{
    struct eviction_progress *progress = &exec->background->eviction_progress;
    uint64_t early = part_of_limit(exec, EARLY_RESERVE_SHARE, EARLY_RESERVE_MAX);
    if (exec->shard_count == 1 ||
        usage->data <= exec->limits.data_max - (progress->keeps_reserve ? early : 0))
        return false;
    const struct exec_shard *waiting = find_shard_without_victims(exec);
    progress->keeps_reserve = waiting != NULL;
    return waiting != NULL && expects_room_from_others(waiting, usage) &&
           evict_from_other_shards(waiting, usage, early);
}

static void record_progress(struct exec *exec, const struct usage *usage)
{
    struct eviction_progress *progress = &exec->background->eviction_progress;
    if (progress->last_us == 0 || usage->data < progress->data || !exceeds_limits(exec, usage, 0))
        progress->last_us = exec->now.boot_us;
    progress->data = usage->data;
}

/* ---- making room ---- */

enum exec_room evict_make_room(struct exec_shard *es)
{
    ASSERT(leader_may_change_shard(es) || NODE_MUTANT(holder_is_ignored));
    if (es->exec->limits.data_max == 0)
        return ROOM_FREE;
    struct eviction *eviction = get_eviction(es);
    if (has_checked_room(es, eviction) || !may_evict_now(es))
        return ROOM_FREE;
    uint64_t reserve = part_of_limit(es->exec, RESERVE_SHARE, RESERVE_MAX);
    struct usage usage = measure_usage(es->exec);
    struct excess excess = find_excess(es, &usage, 0);
    bool evicts = is_over(excess) &&
                  (evict_some(es, excess, reserve) || evict_from_other_shards(es, &usage, 0));
    background_of(es)->is_full = !evicts && lacks_room(es, &usage);
    if (background_of(es)->is_full)
        return ROOM_NONE;
    if (is_over(excess)) {
        usage = measure_usage(es->exec);
        if (is_over(find_excess(es, &usage, 0))) {
            if (eviction->left == 0)
                schedule_turn_now(es->exec);
            return ROOM_AWAITED;
        }
    }
    open_entry_begin(es);
    eviction->checked_index = es->cache->open_index;
    eviction->checked_until = es->cache->open_size + (size_t)reserve / 2;
    return ROOM_FREE;
}

/* If one hash tag gets most writes, the other shards shrink until only their busiest keys are left.
 * These stay, because larger shards have victims. */
static bool is_far_below_average(const struct exec_shard *es, const struct usage *usage)
{
    enum { AVERAGE_SHARE = 8 };
    const struct cache_policy *policy = &es->cache->policy;
    return policy->is_evicting && !policy->only_expiring &&
           data_of_shard(es) < usage->data / es->exec->shard_count / AVERAGE_SHARE;
}

/* The counts are halved whenever about the whole cache has been written. */
void evict_record_entry(struct exec_shard *es, size_t size)
{
    struct exec *exec = es->exec;
    struct eviction_progress *progress = &exec->background->eviction_progress;
    if (exec->limits.data_max == 0)
        return;
    background_of(es)->written += size;
    progress->written += size;
    if (progress->written < exec->limits.data_max)
        return;
    progress->written = 0;
    for (uint32_t id = 0; id < exec->shard_count; id++)
        progress->written += exec->background->shards[id].written /= 2;
}

/* Each leader evicts its share of the excess in each turn, until it has applied the evictions of
 * the others. So the node with the most turns would evict most, and its shards would dwindle.
 * Therefore a shard keeps the part of `max` that it has of the recent writes, up to an equal part.
 * Returns its bytes above this part. */
static uint64_t data_above_fair_part(const struct exec_shard *es, uint64_t max)
{
    const struct exec *exec = es->exec;
    double part = (double)background_of(es)->written /
                  (double)(exec->background->eviction_progress.written + 1);
    uint64_t fair = (uint64_t)((double)max * part), equal = max / exec->shard_count;
    return difference(data_of_shard(es), fair < equal ? fair : equal);
}

/* Evicts keys of one shard before a request needs their room. */
static void keep_room(struct exec_shard *es, const struct usage *usage)
{
    struct exec *exec = es->exec;
    struct cache_key_counts counts = cache_count_keys(es->cache);
    bool searches = es->cache->policy.is_evicting && should_search_rows(es, &counts);
    uint64_t reserve = searches ? part_of_limit(exec, EARLY_RESERVE_SHARE, EARLY_RESERVE_MAX) : 0;
    struct excess excess = find_excess(es, usage, reserve);
    struct excess due = {limit_large_excess(es, excess.data), excess.memory};
    uint64_t above = data_above_fair_part(es, difference(exec->limits.data_max, reserve));
    if (above < due.data && has_evictable_keys(es))
        due.data = above;
    bool is_left_to_others = !is_over(due) || is_far_below_average(es, usage);
    bool evicts = is_over(excess) && (is_left_to_others || evict_some(es, due, 0));
    background_of(es)->is_full = !evicts && lacks_room(es, usage);
    if (is_over(excess) && get_eviction(es)->left == 0)
        schedule_turn_now(exec);
}

void evict_in_background(struct exec *exec)
{
    bool has_limit = exec->limits.data_max > 0;
    EXEC_FOR_EACH_ACTIVE(exec, es) {
        background_of(es)->is_full &= has_limit;
        if (has_limit && may_evict_now(es))
            victim_search_evict(es);
    }
    if (!has_limit) {
        exec->background->eviction_progress =
            (struct eviction_progress){.written = exec->background->eviction_progress.written};
        return;
    }
    struct usage usage = measure_usage(exec);
    record_progress(exec, &usage);
    if (evict_for_waiting_shards(exec, &usage))
        usage = measure_usage(exec);
    uint64_t reserve_max = part_of_limit(exec, EARLY_RESERVE_SHARE, EARLY_RESERVE_MAX);
    bool is_near_limit = exceeds_limits(exec, &usage, reserve_max);
    EXEC_FOR_EACH_ACTIVE(exec, es) {
        background_of(es)->is_full &= is_near_limit;
        if (is_near_limit && may_evict_now(es))
            keep_room(es, &usage);
    }
}

bool evict_has_progressed(const struct exec *exec, uint64_t since_us)
{
    return exec->background->eviction_progress.last_us > since_us;
}

bool evict_is_shard_full(const struct exec_shard *es)
{
    return background_of(es)->is_full;
}

bool evict_is_full(const struct exec *exec)
{
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        if (background_of(&exec->shards[id])->is_full && exec_leads(&exec->shards[id]))
            return true;
    }
    return false;
}

void evict_free(struct exec_shard *es)
{
    victim_search_free(es);
    mem_free(background_of(es)->eviction);
    background_of(es)->eviction = NULL;
}

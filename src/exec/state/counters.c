/* Counters of exec/, which INFO shows. */
#include "exec/state/counters.h"

#include "exec/state/counters.h"

#include "exec/state/loan.h"
#include "exec/state/state.h"

enum {
    /* INFO shows the average TTL of at most this many keys per database and shard. */
    TTL_SAMPLES = 20,
    /* INFO examines about this many objects per database to find keys with a TTL. The shards share
     * this number, because each scrape pays for it: 1000 for each of 64 shards took 4 ms. */
    TTL_TRIES = 1000,
};

/* `freeing` includes the garbage that the helper thread has not received yet. */
struct exec_counters counters_get(const struct exec *exec)
{
    struct exec_counters counters = exec->counters;
    counters.freeing += exec_sum_of_shards(exec, loan_shard_garbage_count);
    return counters;
}

void counters_add_lookups(struct exec *exec, uint64_t hits, uint64_t misses)
{
    exec->counters.keyspace_hits += hits;
    exec->counters.keyspace_misses += misses;
}

struct exec_delays counters_take_delays(struct exec *exec)
{
    struct exec_delays delays = exec->delays;
    exec->delays = (struct exec_delays){0};
    return delays;
}

/* Resets all counters except for `freeing`, the number of objects that the helper thread still has
 * to free. */
void counters_reset(struct exec *exec)
{
    exec->counters = (struct exec_counters){.freeing = exec->counters.freeing};
}

static uint64_t memory_of_shard(const struct exec_shard *es)
{
    return loan_shard_memory(es).all;
}

uint64_t counters_object_memory(const struct exec *exec)
{
    return exec_sum_of_shards(exec, memory_of_shard);
}

uint64_t counters_data_size(const struct exec *exec)
{
    return activity_sum_of_sizes(exec, SHARD_SIZE_DATA, loan_shard_data_size);
}

uint64_t counters_data_size_before_turn(const struct exec *exec)
{
    return exec->activity.data_size;
}

uint64_t counters_shard_data_size(const struct exec *exec, uint32_t shard)
{
    ASSERT(shard < exec->shard_count);
    return loan_shard_data_size(&exec->shards[shard]);
}

struct cache_filters counters_key_filters(const struct exec *exec)
{
    struct cache_filters sum = {0};
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        struct cache_filters filters = loan_shard_filters(&exec->shards[id]);
        sum.memory += filters.memory;
        sum.keys += filters.keys;
        sum.incomplete += filters.incomplete;
    }
    return sum;
}

bool counters_need_new_term(const struct exec *exec, uint32_t shard)
{
    ASSERT(shard < exec->shard_count);
    return !exec_is_lent(&exec->shards[shard]) && cache_needs_new_term(exec->shards[shard].cache);
}

/* Adds the remaining time to live of some random keys to *sum_ms, and their number to *count. A
 * single time can be near INT64_MAX, so the sum is no integer. */
static void add_sampled_ttls(const struct exec_shard *es, const struct keyspace *keyspace,
                             double *sum_ms, int64_t *count)
{
    ASSERT(*count >= 0 && *sum_ms >= 0);
    struct prng prng = prng_init(es->now_us);
    int64_t now_ms = (int64_t)(es->now_us / 1000);
    int64_t count_max = *count + TTL_SAMPLES;
    if (keyspace->expiring == 0 || keyspace->table.count == 0)
        return;
    int tries = (TTL_TRIES - 1) / (int)es->exec->shard_count + 1;
    for (int i = 0; i < tries && *count < count_max; i += TTL_SAMPLES) {
        struct object *objects[TTL_SAMPLES];
        table_random_objects(&keyspace->table, &prng, objects, TTL_SAMPLES);
        for (int j = 0; j < TTL_SAMPLES && *count < count_max; j++) {
            const struct object *object = objects[j];
            if (!object_is_present(object) || !object->has_expire ||
                object_is_expired(object, now_ms))
                continue;
            *sum_ms += (double)(object_expire_ms(object) - now_ms);
            ++*count;
        }
    }
}

int counters_next_database(const struct exec *exec, int from)
{
    if (exec->counted_keys != NULL) {
        while (from < DATABASE_MAX && exec->counted_keys[from].keys == 0)
            from++;
        return from;
    }
    int first = DATABASE_MAX;
    for (uint32_t id = 0; id < exec->shard_count && first > from; id++) {
        int database = loan_shard_next_newest_database(&exec->shards[id], from);
        first = database < first ? database : first;
    }
    return first;
}

/* The announced average of a remote shard weighs as much as the samples of a local one. */
static void add_ttls(const struct exec_shard *es, int database, struct exec_database_counts part,
                     double *sum_ms, int64_t *count)
{
    if (part.ttl_ms > 0) {
        *sum_ms += (double)part.ttl_ms * TTL_SAMPLES;
        *count += TTL_SAMPLES;
    } else if (!exec_is_lent(es) && part.expiring > 0 && part.in_memory > 0) {
        add_sampled_ttls(es, cache_keyspace(es->cache, database), sum_ms, count);
    }
}

static int64_t compute_average_ms(double sum_ms, int64_t count)
{
    double average_ms = count == 0 ? 0 : sum_ms / (double)count;
    return average_ms < (double)INT64_MAX ? (int64_t)average_ms : INT64_MAX;
}

int64_t counters_shard_average_ttl_ms(const struct exec_shard *es, int database)
{
    int64_t sampled = 0;
    double sum_ms = 0;
    add_ttls(es, database, loan_shard_database_counts(es, database), &sum_ms, &sampled);
    return compute_average_ms(sum_ms, sampled);
}

struct exec_database_counts counters_of_database(const struct exec *exec, int database)
{
    ASSERT(database >= 0 && database < DATABASE_MAX);
    struct exec_database_counts counts = {0};
    int64_t sampled = 0;
    double sum_ms = 0;
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        if (!exec_leads(&exec->shards[id]) && !exec->has_forwarding && !leader_is_single_node(exec))
            continue;
        const struct exec_shard *es = &exec->shards[id];
        struct exec_database_counts part = loan_shard_newest_counts(es, database);
        counts.keys += part.keys;
        counts.expiring += part.expiring;
        counts.in_memory += part.in_memory;
        counts.table_memory += part.table_memory;
        add_ttls(es, database, part, &sum_ms, &sampled);
    }
    if (exec->counted_keys != NULL) {
        counts.keys = (int64_t)exec->counted_keys[database].keys;
        counts.expiring = (int64_t)exec->counted_keys[database].expiring;
    }
    counts.ttl_ms = compute_average_ms(sum_ms, sampled);
    return counts;
}

uint64_t counters_long_commands(const struct exec *exec)
{
    return exec->ended_loans;
}

#include "exec/exec_metrics.h"

#include "base/metrics/metrics.h"
#include "exec/background/defragment.h"
#include "exec/coordinator/coordinators.h"
#include "exec/participant/participants.h"
#include "exec/state/loan.h"
#include "exec/state/state.h"
#include "exec/warm/warm.h"

/* ---- counters ---- */

#define AT(member) METRIC_AT(struct exec_counters, member)
#define COUNTER_ROW(constant, name, help)                                                          \
    {name, METRIC_COUNTER, UNIT_COUNT, AT(of_commands[constant]), help},
static const struct metric counter_rows[] = {
    {"expired_subkeys", METRIC_COUNTER, UNIT_COUNT, AT(expired_subkeys),
     "Fields of hashes deleted by their TTL."},
    {"expired_keys", METRIC_COUNTER, UNIT_KEYS, AT(expired_keys), "Keys deleted by their TTL."},
    {"expired_time_cap_reached_count", METRIC_COUNTER, UNIT_COUNT, AT(expiry_cuts),
     "Searches for expired keys that stopped at their size limit."},
    {"evicted_keys", METRIC_COUNTER, UNIT_KEYS, AT(evicted_keys),
     "Keys deleted because the data had reached their limit."},
    {"keyspace_hits", METRIC_COUNTER, UNIT_KEYS, AT(keyspace_hits),
     "Keys that commands have read and found."},
    {"keyspace_misses", METRIC_COUNTER, UNIT_KEYS, AT(keyspace_misses),
     "Keys that commands have read and not found."},
    {"keys_changed", METRIC_COUNTER, UNIT_KEYS, AT(changes), "Changes of keys."},
    {"follower_reads", METRIC_COUNTER, UNIT_COUNT, AT(follower_reads),
     "Reads without READONLY that this node has answered as a follower."},
    {"cold_loads", METRIC_COUNTER, UNIT_KEYS, AT(loads), "Keys loaded from LevelDB into memory."},
    {"cold_load_errors", METRIC_COUNTER, UNIT_KEYS, AT(load_errors),
     "Keys that could not be loaded from LevelDB."},
    {"suspended_runs", METRIC_COUNTER, UNIT_COUNT, AT(suspensions),
     "Times that a command was suspended in the middle."},
    {"paged_out_objects", METRIC_COUNTER, UNIT_KEYS, AT(paged_out),
     "Keys removed from memory that remain on disk."},
    {"page_faults", METRIC_COUNTER, UNIT_COUNT, AT(page_faults),
     "Times that a command waited for pages of a large value."},
    {"page_loads", METRIC_COUNTER, UNIT_COUNT, AT(page_loads),
     "Pages of large values loaded from LevelDB into memory."},
    {"page_index_builds", METRIC_COUNTER, UNIT_KEYS, AT(index_builds),
     "Large values converted so that they are loaded in pages."},
    {"page_index_removals", METRIC_COUNTER, UNIT_KEYS, AT(index_removals),
     "Paged values converted so that they are loaded completely again."},
    DATA_COUNTERS(COUNTER_ROW){0},
};
#undef AT

#define AT(member) METRIC_AT(struct exec_counters, member)
static const struct metric freeing_rows[] = {
    {"lazyfree_pending_objects", METRIC_GAUGE, UNIT_COUNT, AT(freeing),
     "Objects that the helper thread still has to free."},
    {"lazyfreed_objects", METRIC_COUNTER, UNIT_COUNT, AT(freed),
     "Objects that the helper thread has freed."},
    {0},
};
#undef AT

static void collect_counters(void *exec, struct metric_output *out)
{
    struct exec_counters counters = counters_get(exec);
    metrics_put(out, &counters);
}

static void reset_counters(void *exec)
{
    counters_reset(exec);
}

#define AT(member) METRIC_AT(struct exec_activity, member)
static const struct metric activity_rows[] = {
    {"shard_visits", METRIC_COUNTER, UNIT_COUNT, AT(visits),
     "Times that a pass of the event loop has visited a shard. It skips shards without work."},
    {0},
};
#undef AT

static void collect_activity(void *context, struct metric_output *out)
{
    const struct exec *exec = context;
    metrics_put(out, &exec->activity);
}

struct expiry_time {
    uint64_t ms;
};

#define AT(member) METRIC_AT(struct expiry_time, member)
static const struct metric expiry_time_rows[] = {
    {"expire_cycle_cpu_milliseconds", METRIC_COUNTER, UNIT_MILLISECONDS, AT(ms),
     "Time that the loop has spent on deleting expired keys."},
    {0},
};
#undef AT

static void collect_expiry_time(void *exec, struct metric_output *out)
{
    metrics_put(out, &(struct expiry_time){counters_get(exec).expiry_us / 1000});
}

/* ---- transactions over several shards ---- */

#define AT(member) METRIC_AT(struct txn_counters, member)
static const struct metric txn_rows[] = {
    {"txn_committed", METRIC_COUNTER, UNIT_COUNT, AT(committed),
     "Writes over several shards that this node has coordinated and decided."},
    {"txn_read_only", METRIC_COUNTER, UNIT_COUNT, AT(read_only),
     "Requests over several shards that this node has coordinated, and that changed nothing."},
    {"txn_aborted", METRIC_COUNTER, UNIT_COUNT, AT(aborted),
     "Attempts of requests over several shards that ended without an effect."},
    {"txn_conflicts", METRIC_COUNTER, UNIT_COUNT, AT(conflicts),
     "Attempts that were aborted because an older transaction had locked a key."},
    {0},
};

static const struct metric txn_histogram_rows[] = {
    {"txn_duration", METRIC_HISTOGRAM, UNIT_MICROSECONDS, AT(durations),
     "Time from the start of a request over several shards until all its shards had voted."},
    {0},
};
#undef AT

static void collect_transactions(void *context, struct metric_output *out)
{
    const struct exec *exec = context;
    metrics_put(out, coordinators_counters(exec->coordinators));
}

static void reset_transactions(void *context)
{
    const struct exec *exec = context;
    coordinators_reset_counters(exec->coordinators);
}

#define AT(member) METRIC_AT(struct participants_counts, member)
static const struct metric participant_rows[] = {
    {"txn_parts", METRIC_GAUGE, UNIT_COUNT, AT(participants),
     "Unfinished transactions on this node, counted once for each of their shards."},
    {"txn_prepared_parts", METRIC_GAUGE, UNIT_COUNT, AT(prepared),
     "Parts of transactions that are in the log of their shard, and wait for the decision."},
    {"txn_decisions", METRIC_GAUGE, UNIT_COUNT, AT(decisions),
     "Decisions of transactions that are kept until all their shards have finished."},
    {"txn_locks", METRIC_GAUGE, UNIT_COUNT, AT(locks), "Locks of transactions on this node."},
    {"txn_lost_parts", METRIC_GAUGE, UNIT_COUNT, AT(lost),
     "How often a shard relies on parts of transactions that another shard has lost."},
    {0},
};
#undef AT

static void collect_participants(void *context, struct metric_output *out)
{
    const struct exec *exec = context;
    struct participants_counts counts = participants_count(exec->participants);
    metrics_put(out, &counts);
}

/* ---- histograms ---- */

#define AT(member) METRIC_AT(struct exec_histograms, member)
static const struct metric histogram_rows[] = {
    {"commit_duration", METRIC_HISTOGRAM, UNIT_MICROSECONDS, AT(commits),
     "Time from the execution of writes on this leader until their log entry was applied."},
    {"cold_load_duration", METRIC_HISTOGRAM, UNIT_MICROSECONDS, AT(loads),
     "Duration of the loads from LevelDB for which requests have waited."},
    {0},
};
#undef AT

static void collect_histograms(void *context, struct metric_output *out)
{
    const struct exec *exec = context;
    metrics_put(out, &exec->histograms);
}

/* ---- memory ---- */

struct memory_values {
    uint64_t cache, data_size;
    struct cache_filters filters;
    bool is_defragmenting;
};

#define AT(member) METRIC_AT(struct memory_values, member)
static const struct metric memory_rows[] = {
    {"hot_memory", METRIC_GAUGE, UNIT_BYTES, AT(cache),
     "Memory of the keys and values that are in memory."},
    {"data_size", METRIC_GAUGE, UNIT_BYTES, AT(data_size),
     "Size of all data, which maxdata limits."},
    {"filter_memory", METRIC_GAUGE, UNIT_BYTES, AT(filters.memory),
     "Memory of the key filters, which avoid reads for missing keys."},
    {"filter_keys", METRIC_GAUGE, UNIT_KEYS, AT(filters.keys), "Keys in complete key filters."},
    {"filters_incomplete", METRIC_GAUGE, UNIT_COUNT, AT(filters.incomplete),
     "Databases whose key filter is not complete yet."},
    {"active_defrag_running", METRIC_GAUGE, UNIT_FLAG, AT(is_defragmenting),
     "Whether objects are being moved together."},
    {0},
};
#undef AT

static void collect_memory(void *exec, struct metric_output *out)
{
    metrics_put(out, &(struct memory_values){.cache = counters_object_memory(exec),
                                             .data_size = counters_data_size(exec),
                                             .filters = counters_key_filters(exec),
                                             .is_defragmenting = defragment_is_active(exec)});
}

/* ---- databases ---- */

#define AT(member) METRIC_AT(struct exec_database_counts, member)
static const struct metric database_rows[] = {
    {"keys", METRIC_GAUGE, UNIT_KEYS, AT(keys), "Keys in the database."},
    {"expires", METRIC_GAUGE, UNIT_KEYS, AT(expiring), "Keys with a TTL."},
    {"avg_ttl", METRIC_GAUGE, UNIT_MILLISECONDS, AT(ttl_ms), "Average TTL of some sampled keys."},
    {"in_memory", METRIC_GAUGE, UNIT_KEYS, AT(in_memory), "Keys that are in memory."},
    {0},
};
#undef AT

/* As in Redis, databases without keys are omitted. */
static void collect_databases(void *exec, struct metric_output *out)
{
    for (int i = 0; i < DATABASE_MAX; i = counters_next_database(exec, i + 1)) {
        struct exec_database_counts counts = counters_of_database(exec, i);
        if (counts.keys > 0)
            metrics_put_object(out, metric_number((uint64_t)i).text, NULL, &counts);
    }
}

/* ---- paged values ---- */

#define AT(member) METRIC_AT(struct paged_totals, member)
static const struct metric paged_rows[] = {
    {"paged_values", METRIC_GAUGE, UNIT_KEYS, AT(values),
     "Values in memory of which only the pages in use are loaded."},
    {"page_memory", METRIC_GAUGE, UNIT_BYTES, AT(memory), "Memory of the loaded pages."},
    {0},
};
#undef AT

static void collect_paged_values(void *context, struct metric_output *out)
{
    const struct exec *exec = context;
    struct paged_totals sum = {0};
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        struct paged_totals totals = loan_shard_paged_totals(&exec->shards[id]);
        sum.values += totals.values;
        sum.memory += totals.memory;
    }
    metrics_put(out, &sum);
}

void exec_add_metrics(struct exec *exec, struct metrics *metrics)
{
    static const struct metric_table tables[] = {
        {.section = SECTION_STATS,
         .rows = counter_rows,
         .collect = collect_counters,
         .reset = reset_counters},
        {.section = SECTION_STATS, .rows = expiry_time_rows, .collect = collect_expiry_time},
        {.section = SECTION_STATS, .rows = activity_rows, .collect = collect_activity},
        {.section = SECTION_STATS,
         .rows = txn_rows,
         .collect = collect_transactions,
         .reset = reset_transactions},
        {.section = SECTION_STATS, .rows = participant_rows, .collect = collect_participants},
        {.section = SECTION_MEMORY, .rows = memory_rows, .collect = collect_memory},
        {.section = SECTION_MEMORY, .rows = paged_rows, .collect = collect_paged_values},
        {.section = SECTION_MEMORY, .rows = freeing_rows, .collect = collect_counters},
        {.section = SECTION_KEYSPACE,
         .rows = database_rows,
         .collect = collect_databases,
         .object = "database",
         .labels = {{.name = "database", .prefix = "db"}}},
        {.section = SECTION_SCRAPED, .rows = histogram_rows, .collect = collect_histograms},
        {.section = SECTION_SCRAPED, .rows = txn_histogram_rows, .collect = collect_transactions},
    };
    metrics_add_all(metrics, tables, COUNT_OF(tables), exec);
    warm_add_metrics(exec->warm, metrics);
}

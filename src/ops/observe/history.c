/* At the end of each interval the metrics are read. A sample is computed from this reading and the
 * previous one. The intervals end at multiples of their length on the wall clock, so that all nodes
 * have the same ones. Rates are measured with the clock that never jumps. */
#include "ops/observe/history.h"

#include <math.h>

#include "base/metrics/metrics.h"
#include "base/util/mem.h"
#include "ops/observe/reply_fields.h"
#include "server/stats/stats.h"

enum input {
    INPUT_COMMANDS,
    INPUT_ERRORS,
    INPUT_HITS,
    INPUT_MISSES,
    INPUT_BYTES_IN,
    INPUT_BYTES_OUT,
    INPUT_COLD_LOADS,
    INPUT_EVICTIONS,
    INPUT_TXN_WRITES,
    INPUT_TXN_READS,
    INPUT_TXN_CONFLICTS,
    INPUT_SYNCS,
    INPUT_SYNC_US,
    INPUT_COMMITS,
    INPUT_COMMIT_US,
    INPUT_CLIENTS,
    INPUT_MEMORY,
    INPUT_DATA_SIZE,
    INPUT_WAL_SIZE,
    INPUT_DISK_FREE,
    INPUT_PEER_BYTES_IN,
    INPUT_PEER_BYTES_OUT,
    INPUT_CPU_USER,
    INPUT_CPU_SYSTEM,
    INPUT_LOOP_USER,
    INPUT_LOOP_SYSTEM,
    INPUT_DISK_READ,
    INPUT_DISK_WRITTEN,
    INPUT_DISK_SIZE,
    INPUT_COUNT,
};

/* The names of the metrics, which are all in these sections. The inputs without a name are the
 * count and the sum of the histogram COMMITS_NAME. */
static const char COMMITS_NAME[] = "commit_duration";
static const char *const INPUT_NAMES[INPUT_COUNT] = {
    [INPUT_COMMANDS] = "total_commands_processed",
    [INPUT_ERRORS] = "total_error_replies",
    [INPUT_HITS] = "keyspace_hits",
    [INPUT_MISSES] = "keyspace_misses",
    [INPUT_BYTES_IN] = "total_net_input_bytes",
    [INPUT_BYTES_OUT] = "total_net_output_bytes",
    [INPUT_COLD_LOADS] = "cold_loads",
    [INPUT_EVICTIONS] = "evicted_keys",
    [INPUT_TXN_WRITES] = "txn_committed",
    [INPUT_TXN_READS] = "txn_read_only",
    [INPUT_TXN_CONFLICTS] = "txn_conflicts",
    [INPUT_SYNCS] = "wal_syncs",
    [INPUT_SYNC_US] = "wal_sync_us",
    [INPUT_CLIENTS] = "connected_clients",
    [INPUT_MEMORY] = "used_memory",
    [INPUT_DATA_SIZE] = "data_size",
    [INPUT_WAL_SIZE] = "wal_size",
    [INPUT_DISK_FREE] = "disk_free",
    [INPUT_PEER_BYTES_IN] = "total_net_repl_input_bytes",
    [INPUT_PEER_BYTES_OUT] = "total_net_repl_output_bytes",
    [INPUT_CPU_USER] = "used_cpu_user",
    [INPUT_CPU_SYSTEM] = "used_cpu_sys",
    [INPUT_LOOP_USER] = "used_cpu_user_main_thread",
    [INPUT_LOOP_SYSTEM] = "used_cpu_sys_main_thread",
    [INPUT_DISK_READ] = "disk_read_bytes",
    [INPUT_DISK_WRITTEN] = "disk_written_bytes",
    [INPUT_DISK_SIZE] = "disk_size",
};
static const enum metric_section SECTIONS[] = {SECTION_CLIENTS, SECTION_MEMORY, SECTION_PERSISTENCE,
                                               SECTION_STATS,   SECTION_CPU,    SECTION_SCRAPED};

enum formula {
    FORMULA_GAUGE,      /* `input` at the end of the interval */
    FORMULA_RATE,       /* the growth of `input` per second */
    FORMULA_SUM_RATE,   /* the growth of `input` and `other` per second */
    FORMULA_LINKS_RATE, /* like FORMULA_RATE, for a sum that decreases when a link is removed */
    FORMULA_SHARE,      /* the growth of `input`, divided by that of `input` and `other` */
    FORMULA_MEAN,       /* the growth of `input`, divided by that of `other` */
    FORMULA_PERCENTILE, /* of the durations of the commands */
    FORMULA_COMMIT_PERCENTILE,
};

static const struct series {
    const char *name;
    enum formula formula;
    enum input input, other;
    double percent;
} SERIES[] = {
    {"commands_per_s", FORMULA_RATE, .input = INPUT_COMMANDS},
    {"errors_per_s", FORMULA_RATE, .input = INPUT_ERRORS},
    {"hits_per_s", FORMULA_RATE, .input = INPUT_HITS},
    {"misses_per_s", FORMULA_RATE, .input = INPUT_MISSES},
    {"hit_ratio", FORMULA_SHARE, .input = INPUT_HITS, .other = INPUT_MISSES},
    {"latency_p50_us", FORMULA_PERCENTILE, .percent = 50},
    {"latency_p99_us", FORMULA_PERCENTILE, .percent = 99},
    {"latency_p999_us", FORMULA_PERCENTILE, .percent = 99.9},
    {"commit_mean_us", FORMULA_MEAN, .input = INPUT_COMMIT_US, .other = INPUT_COMMITS},
    {"commit_p99_us", FORMULA_COMMIT_PERCENTILE, .percent = 99},
    {"log_sync_us", FORMULA_MEAN, .input = INPUT_SYNC_US, .other = INPUT_SYNCS},
    {"input_bytes_per_s", FORMULA_RATE, .input = INPUT_BYTES_IN},
    {"output_bytes_per_s", FORMULA_RATE, .input = INPUT_BYTES_OUT},
    {"cold_loads_per_s", FORMULA_RATE, .input = INPUT_COLD_LOADS},
    {"evictions_per_s", FORMULA_RATE, .input = INPUT_EVICTIONS},
    {"txn_writes_per_s", FORMULA_RATE, .input = INPUT_TXN_WRITES},
    {"txn_reads_per_s", FORMULA_RATE, .input = INPUT_TXN_READS},
    {"txn_conflicts_per_s", FORMULA_RATE, .input = INPUT_TXN_CONFLICTS},
    {"clients", FORMULA_GAUGE, .input = INPUT_CLIENTS},
    {"memory", FORMULA_GAUGE, .input = INPUT_MEMORY},
    {"data_size", FORMULA_GAUGE, .input = INPUT_DATA_SIZE},
    {"wal_size", FORMULA_GAUGE, .input = INPUT_WAL_SIZE},
    {"disk_free", FORMULA_GAUGE, .input = INPUT_DISK_FREE},
    {"disk_size", FORMULA_GAUGE, .input = INPUT_DISK_SIZE},
    {"disk_read_bytes_per_s", FORMULA_RATE, .input = INPUT_DISK_READ},
    {"disk_written_bytes_per_s", FORMULA_RATE, .input = INPUT_DISK_WRITTEN},
    {"peer_input_bytes_per_s", FORMULA_LINKS_RATE, .input = INPUT_PEER_BYTES_IN},
    {"peer_output_bytes_per_s", FORMULA_LINKS_RATE, .input = INPUT_PEER_BYTES_OUT},
    {"cpu", FORMULA_SUM_RATE, .input = INPUT_CPU_USER, .other = INPUT_CPU_SYSTEM},
    {"loop_cpu", FORMULA_SUM_RATE, .input = INPUT_LOOP_USER, .other = INPUT_LOOP_SYSTEM},
};

struct reading {
    uint64_t boot_us;
    double inputs[INPUT_COUNT]; /* NAN: the metric has no value */
    struct latency durations;
    struct histogram commits;
};

struct sample {
    uint64_t time_ms;
    double values[COUNT_OF(SERIES)]; /* NAN: null */
};

struct history {
    const struct metrics *metrics;
    const struct stats *stats;
    const struct command *ignored;
    bool has_reading;
    uint64_t interval; /* of the last reading, counted since 1970 */
    struct reading last;
    size_t first, count; /* the samples in the ring, with rising times */
    struct sample ring[HISTORY_SAMPLES];
};

struct history *history_new(const struct metrics *metrics, const struct stats *stats,
                            const struct command *ignored)
{
    struct history *history = mem_zero(sizeof(*history));
    history->metrics = metrics;
    history->stats = stats;
    history->ignored = ignored;
    return history;
}

void history_free(struct history *history)
{
    mem_free(history);
}

/* ---- readings ---- */

static double number_of(struct metric_value value)
{
    return value.kind == METRIC_IS_UNSIGNED ? (double)value.as_unsigned
           : value.kind == METRIC_IS_SIGNED ? (double)value.as_signed
           : value.kind == METRIC_IS_REAL   ? value.as_real
                                            : NAN;
}

static void read_commits(struct reading *reading, const struct histogram *commits)
{
    uint64_t count = 0;
    for (int i = 0; i < HISTOGRAM_BUCKETS; i++)
        count += commits->buckets[i];
    reading->commits = *commits;
    reading->inputs[INPUT_COMMITS] = (double)count;
    reading->inputs[INPUT_COMMIT_US] = (double)commits->sum_us;
}

static void read_table(void *context, const struct metric_sample *sample)
{
    struct reading *reading = context;
    if (sample->table->object != NULL)
        return;
    for (const struct metric *row = sample->table->rows; row->name != NULL; row++) {
        if (strcmp(row->name, COMMITS_NAME) == 0)
            read_commits(reading, metric_read_histogram(row, sample->values));
        for (size_t i = 0; i < INPUT_COUNT; i++) {
            if (INPUT_NAMES[i] != NULL && strcmp(row->name, INPUT_NAMES[i]) == 0)
                reading->inputs[i] = number_of(metric_read(row, sample->values));
        }
    }
}

/* The durations are read at their source, because the metrics have only coarse buckets. */
static void read_commands(const struct history *history, struct reading *reading)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &history->stats->commands_used) {
        const struct command_stats *entry = CONTAINER_OF(at, struct command_stats, link);
        if (entry->container == history->ignored)
            reading->inputs[INPUT_COMMANDS] -= (double)entry->calls;
        else if (entry->latency != NULL)
            latency_merge(&reading->durations, entry->latency);
    }
}

static void take_reading(const struct history *history, uint64_t boot_us, struct reading *reading)
{
    *reading = (struct reading){.boot_us = boot_us};
    for (size_t i = 0; i < INPUT_COUNT; i++)
        reading->inputs[i] = NAN;
    for (size_t i = 0; i < COUNT_OF(SECTIONS); i++)
        metrics_visit(history->metrics, SECTIONS[i], NULL, read_table, reading);
    read_commands(history, reading);
}

/* ---- samples ---- */

/* A counter that has decreased was reset by CONFIG RESETSTAT. */
static double growth_of(const struct reading *before, const struct reading *now, enum input input)
{
    double value = now->inputs[input];
    return value < before->inputs[input] ? value : value - before->inputs[input];
}

static double divide(double dividend, double divisor)
{
    return divisor > 0 ? dividend / divisor : NAN;
}

/* Interpolates within a bucket, like histogram_quantile of Prometheus, so that the page and the
 * dashboard agree. */
static double estimate_percentile(const struct histogram *before, const struct histogram *now,
                                  double percent)
{
    struct histogram added = *now;
    double count = 0;
    for (int i = 0; i < HISTOGRAM_BUCKETS; i++) {
        if (now->buckets[i] < before->buckets[i])
            return NAN; /* CONFIG RESETSTAT */
        added.buckets[i] -= before->buckets[i];
        count += (double)added.buckets[i];
    }
    if (count == 0)
        return NAN;
    double rank = count * percent / 100, low_us = 0;
    for (int i = 0; i < HISTOGRAM_BUCKETS - 1; i++) {
        double high_us = (double)histogram_bound_us(i), in_bucket = (double)added.buckets[i];
        if (rank <= in_bucket)
            return low_us + (high_us - low_us) * rank / in_bucket;
        rank -= in_bucket;
        low_us = high_us;
    }
    return low_us; /* the last bucket has no upper bound */
}

static double compute_value(const struct series *series, const struct reading *before,
                            const struct reading *now, const struct latency *durations)
{
    double growth = growth_of(before, now, series->input);
    double seconds = (double)(now->boot_us - before->boot_us) / 1e6;
    switch (series->formula) {
    case FORMULA_GAUGE:
        return now->inputs[series->input];
    case FORMULA_RATE:
        return divide(growth, seconds);
    case FORMULA_SUM_RATE:
        return divide(growth + growth_of(before, now, series->other), seconds);
    case FORMULA_LINKS_RATE:
        return now->inputs[series->input] < before->inputs[series->input] ? NAN
                                                                          : divide(growth, seconds);
    case FORMULA_SHARE:
        return divide(growth, growth + growth_of(before, now, series->other));
    case FORMULA_MEAN:
        return divide(growth, growth_of(before, now, series->other));
    case FORMULA_PERCENTILE:
        return durations->count > 0 ? (double)latency_percentile(durations, series->percent) : NAN;
    case FORMULA_COMMIT_PERCENTILE:
        return round(estimate_percentile(&before->commits, &now->commits, series->percent));
    }
    UNREACHABLE();
}

static const struct sample *sample_at(const struct history *history, size_t position)
{
    ASSERT(position < history->count);
    return &history->ring[(history->first + position) % HISTORY_SAMPLES];
}

/* Keeps only the samples of the hour before time_ms. Later ones exist if the clock was set back. */
static void drop_samples(struct history *history, uint64_t time_ms)
{
    while (history->count > 0 && sample_at(history, history->count - 1)->time_ms >= time_ms)
        history->count--;
    while (history->count > 0 && time_ms - sample_at(history, 0)->time_ms >=
                                     (uint64_t)HISTORY_SAMPLES * HISTORY_INTERVAL_MS) {
        history->first = (history->first + 1) % HISTORY_SAMPLES;
        history->count--;
    }
}

static void add_sample(struct history *history, uint64_t time_ms, const struct reading *now)
{
    drop_samples(history, time_ms);
    ASSERT(history->count < HISTORY_SAMPLES);
    struct latency durations = now->durations;
    latency_subtract(&durations, &history->last.durations);
    struct sample *sample = &history->ring[(history->first + history->count++) % HISTORY_SAMPLES];
    sample->time_ms = time_ms;
    for (size_t i = 0; i < COUNT_OF(SERIES); i++) {
        double value = compute_value(&SERIES[i], &history->last, now, &durations);
        sample->values[i] = round(value * 1e4) / 1e4; /* makes the reply a third as long */
    }
}

void history_update(struct history *history, struct turn_time now)
{
    uint64_t interval = now.wall_us / 1000 / HISTORY_INTERVAL_MS;
    /* The clock of a node follows those of the others (L10), so it may go back a little. */
    if (history->has_reading &&
        (interval == history->interval || interval + 1 == history->interval))
        return;
    struct reading reading;
    take_reading(history, now.boot_us, &reading);
    if (history->has_reading)
        add_sample(history, interval * HISTORY_INTERVAL_MS, &reading);
    history->has_reading = true;
    history->interval = interval;
    history->last = reading;
}

/* ---- the reply ---- */

static void reply_series(const struct history *history, size_t series, size_t from,
                         struct reply *reply)
{
    reply_bulk_string(reply, SERIES[series].name);
    reply_array(reply, history->count - from);
    for (size_t at = from; at < history->count; at++) {
        double value = sample_at(history, at)->values[series];
        if (isnan(value))
            reply_null(reply);
        else
            reply_double(reply, value);
    }
}

void history_reply_fields(const struct history *history, uint64_t since_ms, struct reply *reply)
{
    size_t from = history->count;
    while (from > 0 && sample_at(history, from - 1)->time_ms > since_ms)
        from--;
    field_number(reply, "interval_ms", HISTORY_INTERVAL_MS);
    reply_bulk_string(reply, "times");
    reply_array(reply, history->count - from);
    for (size_t at = from; at < history->count; at++)
        reply_int(reply, (int64_t)sample_at(history, at)->time_ms);
    reply_bulk_string(reply, "series");
    reply_map(reply, COUNT_OF(SERIES));
    for (size_t series = 0; series < COUNT_OF(SERIES); series++)
        reply_series(history, series, from, reply);
}

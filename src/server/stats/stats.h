/* Statistics for INFO: commands, errors, bytes and connections. CONFIG RESETSTAT resets them. */
#pragma once

#include "base/util/list.h"
#include "commands/core/command.h"
#include "server/stats/latency.h"

/* Statistics of one command. Never freed before struct stats, so clients may keep pointers. */
struct command_stats {
    struct list link; /* in stats->commands_used, sorted by first use */
    const struct command *command;
    const struct command *container; /* the container command, or NULL */
    uint64_t calls;
    uint64_t usec;
    uint64_t rejected;       /* refused before execution: arity, authentication, transaction */
    uint64_t failed;         /* executed, but replied with an error */
    struct latency *latency; /* NULL until the first measured execution */
};

enum {
    /* maximum number of error codes; further ones only count in error_replies */
    STATS_ERRORS_MAX = 128,
    STATS_ERROR_CODE_SIZE = 32,
    STATS_SAMPLES = 16, /* number of intervals that the averages of INFO cover */
};

struct error_stats {
    char code[STATS_ERROR_CODE_SIZE]; /* "ERR", "WRONGTYPE", …; 0-terminated */
    uint64_t count;
};

/* The counters of an interval of about 100 ms. */
struct stats_sample {
    uint64_t us;
    uint64_t commands;
    uint64_t bytes_in;
    uint64_t bytes_out;
    uint64_t turns, turns_us;
};

/* Each counter has a row in stats_metrics.c, which describes it. */
enum stats_counter {
    STAT_CONNECTIONS,
    STAT_REJECTED_CONNECTIONS,
    STAT_REQUEST_US,
    STAT_READS,
    STAT_WRITES,
    STAT_THREADED_READS,
    STAT_THREADED_WRITES,
    STAT_BYTES_IN,
    STAT_BYTES_OUT,
    STAT_PROTOCOL_ERRORS,
    STAT_WRONG_PASSWORDS,
    STAT_OUTPUT_LIMIT_CLOSES,
    STAT_QUERY_LIMIT_CLOSES,
    STAT_EVICTED_CLIENTS,
    STAT_TIMEOUT_CLOSES,
    STAT_COUNT,
};

struct stats {
    uint64_t counters[STAT_COUNT];
    uint64_t commands;
    uint64_t error_replies;
    /* Number, total duration and longest duration of turns, without sleep. */
    uint64_t turns, turns_us, turn_us_max;
    uint64_t turn_cpu_us_max; /* largest processor time of a turn */
    struct histogram turn_durations;

    struct error_stats errors[STATS_ERRORS_MAX];
    size_t error_count;

    struct stats_sample samples[STATS_SAMPLES]; /* a ring */
    size_t sample_next;
    struct stats_sample sampled; /* the counters at the last sample; `us` is its time since boot */

    struct list commands_used;            /* struct command_stats */
    struct command_stats **command_slots; /* the hash table; see stats.c */
    size_t command_capacity;
    size_t command_count;
};

void stats_init(struct stats *stats);
void stats_fini(struct stats *stats);
void stats_reset(struct stats *stats); /* pointers to command_stats remain valid */

static inline void stats_count(struct stats *stats, enum stats_counter counter, uint64_t amount)
{
    stats->counters[counter] += amount;
}

/* Counts executions of a command that have taken busy_us together. */
static inline void stats_count_calls(struct stats *stats, struct command_stats *entry,
                                     uint64_t count, uint64_t busy_us)
{
    stats->commands += count;
    entry->calls += count;
    entry->usec += busy_us;
}

/* Records the duration of a turn without its sleep, and its processor time. */
void stats_record_turn(struct stats *stats, uint64_t duration_us, uint64_t cpu_us);

/* Returns the statistics of a command; creates them if needed. O(1). */
struct command_stats *stats_find_or_add_command(struct stats *stats, const struct command *command,
                                                const struct command *container);

/* Adds the duration of `count` executions to the histogram of the command. */
void stats_add_latency(struct command_stats *entry, uint64_t duration_us, uint64_t count);

/* Counts an error reply under its code, such as WRONGTYPE. `text` is the beginning of the reply,
 * without the '-'. */
void stats_count_error(struct stats *stats, struct bytes text);
void stats_count_errors(struct stats *stats, struct bytes text, uint64_t count);

/* Stores how much the counters have grown since the last call, for stats_rates. To be called about
 * every 100 ms. boot_us is the time since boot. */
void stats_add_sample(struct stats *stats, uint64_t boot_us);

/* Averages over the last STATS_SAMPLES intervals, per second. */
struct stats_rates {
    uint64_t commands;
    double kilobytes_in;
    double kilobytes_out;
    uint64_t turns;
    uint64_t turn_us; /* average duration of a turn */
};
struct stats_rates stats_rates(const struct stats *stats);

/* Statistics for INFO: commands, errors, bytes and connections. CONFIG RESETSTAT resets them. */
#pragma once

#include "base/list.h"
#include "commands/command.h"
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

struct stats {
    uint64_t connections;
    uint64_t rejected_connections;
    uint64_t commands;
    uint64_t commands_us;   /* time that requests have taken in the loop thread, in microseconds */
    uint64_t reads, writes; /* successful system calls that read or write sockets */
    uint64_t threaded_reads, threaded_writes; /* the part of them that I/O threads made */
    uint64_t bytes_in;
    uint64_t bytes_out;
    uint64_t error_replies;
    uint64_t protocol_errors;
    uint64_t wrong_passwords;
    uint64_t output_limit_closes; /* clients closed because of client-output-buffer-limit */
    uint64_t query_limit_closes;
    uint64_t timeout_closes;
    /* Number, total duration and longest duration of turns, without sleep. */
    uint64_t turns, turns_us, turn_us_max;
    uint64_t turn_cpu_us_max; /* largest processor time of a turn */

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

/* Stores the samples of the latency monitor, and writes the texts of LATENCY GRAPH and DOCTOR. */
#include "server/stats/latency_monitor.h"

#include <stdio.h>

#include "base/util/assert.h"

enum {
    GRAPH_COLUMNS = 80,
    GRAPH_ROWS = 4,
    GRAPH_MARKS = 3, /* heights within one row; see draw_sample */
    AGE_SIZE = 12,   /* a number and a unit */
};

/* `advice` is a sentence of LATENCY DOCTOR. */
static const struct {
    const char *name;
    const char *advice;
} kinds[LATENCY_KINDS] = {
    [LATENCY_COMMAND] =
        {"command", "A command has used the event loop for long. SLOWLOG GET shows slow commands; "
                    "use commands that touch fewer elements, such as SCAN instead of KEYS."},
    [LATENCY_FAST_COMMAND] =
        {"fast-command", "Even cheap commands took long, so the event loop had to wait for the "
                         "processor. Check the load of the machine and of its host."},
    [LATENCY_EXPIRY] = {"expire-cycle",
                        "Many keys expired at the same time. Add a random number of seconds to "
                        "their TTL."},
    [LATENCY_PAGE_OUT] = {"eviction-cycle",
                          "Removing values from memory took long. Increase maxmemory."},
    [LATENCY_LOG_SYNC] = {"aof-fsync-always",
                          "The disk of the log syncs slowly, and writes wait for it. Use a "
                          "faster disk, or no other programs on this disk."},
    [LATENCY_LOG_WRITE] = {"aof-write-alone",
                           "The kernel has delayed a write to the log, because the disk is busy. "
                           "Check which programs use the disk."},
    [LATENCY_DISK_READ] = {"disk-read",
                           "Requests have waited for values that were not in memory. Increase "
                           "maxmemory, or use a disk with faster reads."},
};

const char *latency_kind_name(enum latency_kind kind)
{
    ASSERT(kind < LATENCY_KINDS);
    return kinds[kind].name;
}

enum latency_kind latency_kind_find(struct bytes name)
{
    enum latency_kind kind = 0;
    while (kind < LATENCY_KINDS && !bytes_equal(name, bytes_of_string(kinds[kind].name)))
        kind++;
    return kind;
}

struct latency_sample latency_history_at(const struct latency_history *history, uint32_t position)
{
    ASSERT(position < history->count);
    uint32_t oldest = history->next + LATENCY_SAMPLES_MAX - history->count;
    return history->samples[(oldest + position) % LATENCY_SAMPLES_MAX];
}

static struct latency_sample *newest_sample(struct latency_history *history)
{
    ASSERT(history->count > 0);
    return &history->samples[(history->next + LATENCY_SAMPLES_MAX - 1) % LATENCY_SAMPLES_MAX];
}

void latency_monitor_add(struct latency_monitor *monitor, enum latency_kind kind, uint64_t wall_s,
                         uint64_t ms)
{
    ASSERT(kind < LATENCY_KINDS);
    struct latency_history *history = &monitor->histories[kind];
    struct latency_sample sample = {(uint32_t)wall_s, ms > UINT32_MAX ? UINT32_MAX : (uint32_t)ms};
    if (sample.ms > history->longest_ms)
        history->longest_ms = sample.ms;
    if (history->count > 0 && newest_sample(history)->wall_s == sample.wall_s) {
        if (sample.ms > newest_sample(history)->ms)
            newest_sample(history)->ms = sample.ms;
        return;
    }
    history->samples[history->next] = sample;
    history->next = (history->next + 1) % LATENCY_SAMPLES_MAX;
    if (history->count < LATENCY_SAMPLES_MAX)
        history->count++;
}

void latency_history_reset(struct latency_history *history)
{
    *history = (struct latency_history){0};
}

/* ---- statistics ---- */

struct history_summary {
    uint32_t low_ms, high_ms;
    uint64_t mean_ms;
    uint64_t deviation_ms; /* mean absolute deviation */
    double period_s;       /* average time between two samples */
};

static struct history_summary summarize(const struct latency_history *history)
{
    ASSERT(history->count > 0);
    struct history_summary summary = {.low_ms = UINT32_MAX};
    uint64_t sum = 0, deviations = 0;
    for (uint32_t i = 0; i < history->count; i++) {
        uint32_t ms = latency_history_at(history, i).ms;
        summary.low_ms = ms < summary.low_ms ? ms : summary.low_ms;
        summary.high_ms = ms > summary.high_ms ? ms : summary.high_ms;
        sum += ms;
    }
    summary.mean_ms = sum / history->count;
    for (uint32_t i = 0; i < history->count; i++) {
        uint64_t ms = latency_history_at(history, i).ms;
        deviations += ms > summary.mean_ms ? ms - summary.mean_ms : summary.mean_ms - ms;
    }
    summary.deviation_ms = deviations / history->count;
    /* The wall clock may have been set back between two samples. */
    int64_t seconds = (int64_t)latency_history_at(history, history->count - 1).wall_s -
                      (int64_t)latency_history_at(history, 0).wall_s;
    if (history->count > 1 && seconds > 0)
        summary.period_s = (double)seconds / (double)(history->count - 1);
    return summary;
}

/* ---- LATENCY GRAPH ---- */

/* Writes the age of a sample, such as "15s", "3m", "7h" or "2d". */
static void format_age(uint64_t seconds, char out[static AGE_SIZE])
{
    static const struct {
        uint32_t seconds;
        char unit;
    } units[] = {{86400, 'd'}, {3600, 'h'}, {60, 'm'}, {1, 's'}};
    size_t i = 0;
    while (units[i].unit != 's' && seconds < units[i].seconds)
        i++;
    (void)snprintf(out, AGE_SIZE, "%u%c", (uint32_t)(seconds / units[i].seconds) % 1000000,
                   units[i].unit);
}

/* Draws a sample as a bar. The mark at its top is '_', 'o' or '#', so that a row can show three
 * different heights. */
static void draw_sample(char rows[GRAPH_ROWS][GRAPH_COLUMNS], uint32_t column, uint32_t ms,
                        const struct history_summary *summary)
{
    ASSERT(ms >= summary->low_ms && ms <= summary->high_ms && column < GRAPH_COLUMNS);
    uint32_t range = summary->high_ms - summary->low_ms;
    uint64_t height =
        range == 0 ? 0 : (uint64_t)(ms - summary->low_ms) * (GRAPH_ROWS * GRAPH_MARKS - 1) / range;
    for (uint32_t row = 0; row < GRAPH_ROWS; row++) { /* row 0 is the lowest */
        if (row < height / GRAPH_MARKS)
            rows[row][column] = '|';
        else
            rows[row][column] = row > height / GRAPH_MARKS ? ' ' : "_o#"[height % GRAPH_MARKS];
    }
}

/* Appends the ages of the samples, each from top to bottom below its bar. */
static void append_ages(char ages[GRAPH_COLUMNS][AGE_SIZE], uint32_t columns, struct buf *out)
{
    size_t height = 0;
    for (uint32_t i = 0; i < columns; i++)
        height = strlen(ages[i]) > height ? strlen(ages[i]) : height;
    for (size_t row = 0; row < height; row++) {
        for (uint32_t i = 0; i < columns; i++)
            buf_append_u8(out, row < strlen(ages[i]) ? (uint8_t)ages[i][row] : ' ');
        buf_append_u8(out, '\n');
    }
}

static void append_bars(const struct latency_history *history, uint32_t from, uint32_t columns,
                        uint64_t wall_s, struct buf *out)
{
    ASSERT(columns > 0 && columns <= GRAPH_COLUMNS);
    struct history_summary summary = summarize(history);
    char rows[GRAPH_ROWS][GRAPH_COLUMNS], ages[GRAPH_COLUMNS][AGE_SIZE];
    for (uint32_t i = 0; i < columns; i++) {
        struct latency_sample sample = latency_history_at(history, from + i);
        draw_sample(rows, i, sample.ms, &summary);
        format_age(wall_s > sample.wall_s ? wall_s - sample.wall_s : 0, ages[i]);
    }
    for (int row = GRAPH_ROWS - 1; row >= 0; row--) {
        buf_append(out, bytes_of(rows[row], columns));
        buf_append_u8(out, '\n');
    }
    buf_append_u8(out, '\n');
    append_ages(ages, columns, out);
}

void latency_append_graph(const struct latency_monitor *monitor, enum latency_kind kind,
                          uint64_t wall_s, struct buf *out)
{
    const struct latency_history *history = &monitor->histories[kind];
    struct history_summary summary = summarize(history);
    buf_printf(out, "%s - high %u ms, low %u ms (all time high %u ms)\n", kinds[kind].name,
               summary.high_ms, summary.low_ms, history->longest_ms);
    for (int i = 0; i < GRAPH_COLUMNS; i++)
        buf_append_u8(out, '-');
    buf_append_u8(out, '\n');
    for (uint32_t from = 0; from < history->count; from += GRAPH_COLUMNS) {
        uint32_t left = history->count - from;
        append_bars(history, from, left < GRAPH_COLUMNS ? left : GRAPH_COLUMNS, wall_s, out);
    }
}

/* ---- LATENCY DOCTOR ---- */

void latency_append_report(const struct latency_monitor *monitor, int64_t threshold_ms,
                           struct buf *out)
{
    int found = 0;
    if (threshold_ms == 0)
        buf_append_string(out, "The latency monitor is off. CONFIG SET latency-monitor-threshold "
                               "<milliseconds> turns it on.\n");
    for (enum latency_kind kind = 0; kind < LATENCY_KINDS; kind++) {
        const struct latency_history *history = &monitor->histories[kind];
        if (history->count == 0)
            continue;
        struct history_summary summary = summarize(history);
        buf_printf(out,
                   "%d. %s: %u latency spikes (average %llums, mean deviation %llums, period %.2f "
                   "sec). Worst all time event %ums.\n   %s\n",
                   ++found, kinds[kind].name, history->count, (unsigned long long)summary.mean_ms,
                   (unsigned long long)summary.deviation_ms, summary.period_s, history->longest_ms,
                   kinds[kind].advice);
    }
    if (found == 0 && threshold_ms != 0)
        buf_printf(out, "No delay of %lld ms or more was observed.\n", (long long)threshold_ms);
}

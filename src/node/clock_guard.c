#include "node/clock_guard.h"

#include <inttypes.h>

#include "base/codec/fields.h"
#include "base/metrics/metrics.h"
#include "base/os/path.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "ops/cut/watermarks.h"

#define CLOCK_FILE "clock"
#define DAY_US     (UINT64_C(86400) * SECOND_US)
/* 1 January 2020. A machine without a battery begins before this time, until its clock is set. */
#define PLAUSIBLE_US (UINT64_C(1577836800) * SECOND_US)

enum {
    SECOND_US = 1000 * 1000,
    WAIT_SHARE = 100, /* a step is accepted after this share of its size */
};

enum step { STEP_NONE, STEP_FORWARDS, STEP_BACKWARDS };

struct clock_guard {
    struct clock_guard_options options;
    struct turn_time accepted;
    enum step step;         /* which is not accepted yet */
    uint64_t step_since_us; /* in microseconds since boot */
    uint64_t ignored_us;    /* the size of a step forwards */
    uint64_t skew_us;       /* the distance of the node's own time from that of the quorum */

    struct turn_time stored; /* what the last job has written; only changes while there is no job */
    struct job job;
    bool has_job;
};

static uint64_t distance(uint64_t a, uint64_t b)
{
    return a > b ? a - b : b - a;
}

static uint64_t continue_time_us(struct turn_time from, uint64_t boot_us)
{
    return from.wall_us + (boot_us - from.boot_us);
}

uint64_t clock_guard_expected_us(const struct clock_guard *guard, uint64_t boot_us)
{
    return continue_time_us(guard->accepted, boot_us);
}

/* ---- the file ---- */

static void write_file(struct job *job)
{
    const struct clock_guard *guard = job->owner;
    const struct clock_guard_options *options = &guard->options;
    char *path = path_new(options->dir, CLOCK_FILE);
    struct buf data = {0};
    put_u64(&data, options->store_id);
    put_u64(&data, options->boot_id);
    put_u64(&data, guard->stored.boot_us);
    put_u64(&data, guard->stored.wall_us);
    put_u64(&data, hash_bytes(buf_bytes(&data), 0));
    /* No write depends on the file, and raft/health/ reports a disk that is full or fails. */
    enum disk_err ignored = disk_replace_file(options->disk, options->dir, path, buf_bytes(&data));
    (void)ignored;
    buf_free(&data);
    mem_free(path);
}

static void end_job(struct job *job)
{
    ((struct clock_guard *)job->owner)->has_job = false;
}

/* The file is written again after each step, and once a day for the case of a reboot. */
static void store_if_due(struct clock_guard *guard)
{
    struct turn_time accepted = guard->accepted, stored = guard->stored;
    if (guard->options.boot_id == 0 || guard->has_job ||
        (accepted.boot_us - stored.boot_us < DAY_US &&
         distance(accepted.wall_us, continue_time_us(stored, accepted.boot_us)) < SECOND_US))
        return;
    guard->stored = accepted;
    guard->job = (struct job){.run = write_file, .done = end_job, .owner = guard};
    guard->has_job = worker_submit(guard->options.worker, &guard->job);
    if (!guard->has_job)
        guard->stored = stored;
}

static bool read_file(const struct clock_guard_options *options, uint64_t *boot_id,
                      struct turn_time *time)
{
    char *path = path_new(options->dir, CLOCK_FILE);
    struct buf data = {0};
    bool is_read = disk_read_file(options->disk, path, &data) == DISK_OK;
    struct fields fields = fields_of(buf_bytes(&data));
    uint64_t store_id = read_u64(&fields);
    *boot_id = read_u64(&fields);
    time->boot_us = read_u64(&fields);
    time->wall_us = read_u64(&fields);
    uint64_t sum = read_u64(&fields);
    bool is_valid = is_read && fields_are_complete(&fields) && store_id == options->store_id &&
                    time->wall_us <= INT64_MAX &&
                    sum == hash_bytes(bytes_of(data.data, data.size - sizeof(sum)), 0);
    buf_free(&data);
    mem_free(path);
    return is_valid;
}

static struct turn_time find_time_at_start(const struct clock_guard_options *options)
{
    struct turn_time now = *options->now, stored;
    uint64_t boot_id;
    if (options->boot_id == 0 || !read_file(options, &boot_id, &stored))
        return now;
    if (boot_id == options->boot_id && stored.boot_us <= now.boot_us)
        return (struct turn_time){now.boot_us, continue_time_us(stored, now.boot_us)};
    uint64_t log_us = watermarks_highest_us(options->watermarks);
    uint64_t last_us = log_us > stored.wall_us ? log_us : stored.wall_us;
    bool is_downtime = now.wall_us <= last_us + CLOCK_DOWNTIME_MAX_DAYS * DAY_US;
    return is_downtime ? now : (struct turn_time){now.boot_us, last_us};
}

struct clock_guard *clock_guard_new(const struct clock_guard_options *options)
{
    struct clock_guard *guard = mem_zero(sizeof(*guard));
    guard->options = *options;
    guard->stored = guard->accepted = find_time_at_start(options);
    guard->job = (struct job){.run = write_file, .done = end_job, .owner = guard};
    if (options->boot_id != 0)
        write_file(&guard->job);
    return guard;
}

void clock_guard_free(struct clock_guard *guard)
{
    mem_free(guard);
}

/* ---- each turn ---- */

/* A machine without a battery may boot with a clock that is far behind the log. */
static bool corrects_clock(const struct clock_guard *guard, uint64_t expected_us, uint64_t wall_us)
{
    uint64_t log_us = watermarks_highest_us(guard->options.watermarks);
    return distance(wall_us, log_us) < distance(expected_us, log_us) &&
           wall_us <= log_us + CLOCK_DOWNTIME_MAX_DAYS * DAY_US;
}

static enum step find_step(const struct clock_guard *guard, struct turn_time clocks,
                           uint64_t quorum_us, uint64_t step_max_us)
{
    uint64_t expected_us = clock_guard_expected_us(guard, clocks.boot_us);
    uint64_t size_us = distance(clocks.wall_us, expected_us);
    if (size_us <= step_max_us || step_max_us == 0 || expected_us < PLAUSIBLE_US ||
        NODE_MUTANT(clock_jumps_are_trusted))
        return STEP_NONE;
    enum step step = clocks.wall_us > expected_us ? STEP_FORWARDS : STEP_BACKWARDS;
    if (step == guard->step && clocks.boot_us - guard->step_since_us >= size_us / WAIT_SHARE)
        return STEP_NONE;
    bool is_confirmed =
        step == STEP_FORWARDS &&
        (clocks.wall_us <= quorum_us + step_max_us ||
         corrects_clock(guard, expected_us, clocks.wall_us) ||
         clocks.wall_us <= watermarks_highest_us(guard->options.watermarks) + step_max_us);
    return is_confirmed ? STEP_NONE : step;
}

static void log_change(const struct clock_guard *guard, enum step step, uint64_t size_us)
{
    if (step == STEP_FORWARDS)
        log_write(guard->options.log, LOG_LEVEL_WARNING,
                  "Clock: the wall clock has jumped %" PRIu64
                  " s ahead. This node ignores the jump "
                  "for %" PRIu64 " s. Correct the clock; if it is right, send CONFIG SET "
                  "clock-jump-max 0, and then restore the value",
                  size_us / SECOND_US, size_us / WAIT_SHARE / SECOND_US);
    else if (guard->step == STEP_FORWARDS)
        log_write(guard->options.log, LOG_LEVEL_NOTICE, "Clock: the wall clock is used again");
}

uint64_t clock_guard_check(struct clock_guard *guard, struct turn_time clocks, uint64_t quorum_us,
                           uint64_t step_max_us)
{
    uint64_t expected_us = clock_guard_expected_us(guard, clocks.boot_us);
    enum step step = find_step(guard, clocks, quorum_us, step_max_us);
    if (step != guard->step) {
        log_change(guard, step, distance(clocks.wall_us, expected_us));
        guard->step = step;
        guard->step_since_us = clocks.boot_us;
    }
    guard->accepted =
        (struct turn_time){clocks.boot_us, step == STEP_NONE ? clocks.wall_us : expected_us};
    store_if_due(guard);
    uint64_t wall_us = step == STEP_FORWARDS ? expected_us : clocks.wall_us;
    guard->ignored_us = clocks.wall_us - wall_us;
    guard->skew_us = quorum_us == 0 ? 0 : distance(wall_us, quorum_us);
    return wall_us;
}

/* ---- metrics ---- */

struct clock_values {
    uint64_t jump_ms, skew_ms, log_ahead_ms;
};

static void collect_values(void *context, struct metric_output *out)
{
    const struct clock_guard *guard = context;
    uint64_t log_us = watermarks_highest_us(guard->options.watermarks);
    uint64_t now_us = guard->options.now->wall_us;
    struct clock_values values = {guard->ignored_us / 1000, guard->skew_us / 1000,
                                  log_us > now_us ? (log_us - now_us) / 1000 : 0};
    metrics_put(out, &values);
}

void clock_guard_add_metrics(struct clock_guard *guard, struct metrics *metrics)
{
    static const struct metric rows[] = {
        {"clock_jump_ms", METRIC_GAUGE, UNIT_MILLISECONDS, METRIC_AT(struct clock_values, jump_ms),
         "Size of a jump of the wall clock that this node ignores."},
        {"clock_skew_ms", METRIC_GAUGE, UNIT_MILLISECONDS, METRIC_AT(struct clock_values, skew_ms),
         "Distance of the time of this node from the median of the voters."},
        {"log_time_ahead_ms", METRIC_GAUGE, UNIT_MILLISECONDS,
         METRIC_AT(struct clock_values, log_ahead_ms),
         "Time by which the newest log entry is ahead of the clock."},
        {0},
    };
    static const struct metric_table table = {
        .section = SECTION_RAFT, .rows = rows, .collect = collect_values};
    metrics_add(metrics, &table, guard);
}

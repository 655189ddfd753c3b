/* Keeps a jump of the wall clock out of the log. The time of a log never decreases (L10), so one
 * entry with a clock that is a year ahead would expire keys early for years.
 *
 * The guard compares the wall clock with the *expected time*: the last accepted time, continued by
 * the clock since boot. After a step forwards of more than the limit, the node works with the
 * expected time. An honest step must not last for ever in this state, so the guard accepts it
 *
 *   - when the clock has stayed there for a hundredth of the step, or
 *   - at once if the log or the clocks of a quorum have reached this time, or if the step ends
 *     nearer to the time of the log than it began.
 *
 * A clock that steps backwards is used at once, because it deletes nothing. But the expected time
 * follows only after the same delay, so that the correction of such a clock is no jump.
 *
 * The file DIR/clock carries the expected time to the next process. After a reboot, nothing has
 * measured the downtime, so only one of more than CLOCK_DOWNTIME_MAX_DAYS counts as a jump.
 *
 *   DIR/clock := store_id:le64 boot_id:le64 boot_us:le64 wall_us:le64 sum:le64
 *
 * `sum` is the XXH3 hash of the bytes before it. Without a valid file, any clock is accepted. */
#pragma once

#include "base/os/disk.h"
#include "base/os/worker.h"
#include "base/util/log.h"
#include "base/util/turn_time.h"

enum { CLOCK_DOWNTIME_MAX_DAYS = 30 };

struct metrics;
struct watermarks;

/* All pointers are borrowed. */
struct clock_guard_options {
    struct log *log;
    const struct turn_time *now; /* of the node; at the start, it has the unchecked wall clock */
    const struct watermarks *watermarks;
    struct disk *disk;
    const char *dir;
    struct worker *worker; /* writes the file */
    uint64_t store_id;
    uint64_t boot_id; /* differs after each reboot; 0: there is no file */
};

/* Reads and writes the file, and so blocks. */
struct clock_guard *clock_guard_new(const struct clock_guard_options *options);
/* NULL is legal. REQUIRES: the worker has ended. */
void clock_guard_free(struct clock_guard *guard);

uint64_t clock_guard_expected_us(const struct clock_guard *guard, uint64_t boot_us);

/* Returns the wall time that the node uses in this turn. `clocks` were just read. quorum_us is the
 * median of the voters' times; 0: unknown. step_max_us 0: each step is accepted. */
uint64_t clock_guard_check(struct clock_guard *guard, struct turn_time clocks, uint64_t quorum_us,
                           uint64_t step_max_us);

void clock_guard_add_metrics(struct clock_guard *guard, struct metrics *metrics);

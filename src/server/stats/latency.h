/* A histogram of the durations of a command, for percentiles. Durations up to 31 microseconds are
 * exact. Longer ones are rounded by at most a sixteenth. A histogram takes 4 KiB. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/util/histogram.h"

enum {
    LATENCY_EXACT = 32, /* Each duration below this number of microseconds has its own bucket. */
    /* From LATENCY_EXACT on, there are 16 (2^4) buckets for each doubling of the duration. */
    LATENCY_STEPS_BITS = 4,
    /* Number of doublings from LATENCY_EXACT on, which end at 71 minutes. Longer durations count as
     * 71 minutes. */
    LATENCY_DOUBLINGS = 27,
    LATENCY_BUCKETS = LATENCY_EXACT + (LATENCY_DOUBLINGS << LATENCY_STEPS_BITS),
};

/* All zero is valid and empty. */
struct latency {
    uint64_t count;
    uint64_t sum_us;
    uint64_t buckets[LATENCY_BUCKETS];
};

void latency_add(struct latency *latency, uint64_t us, uint64_t count); /* O(1) */

/* latency_merge adds the durations of `more`. latency_subtract removes those of an earlier state of
 * the histogram; it changes nothing if the histogram was reset since. O(LATENCY_BUCKETS). */
void latency_merge(struct latency *latency, const struct latency *more);
void latency_subtract(struct latency *latency, const struct latency *earlier);

/* Returns a percentile (0 to 100) in microseconds, rounded up to the end of its bucket; 0 if there
 * are no samples. O(LATENCY_BUCKETS). */
uint64_t latency_percentile(const struct latency *latency, double percent);

/* Returns the same durations in the coarser buckets of /metrics. O(LATENCY_BUCKETS). */
struct histogram latency_to_histogram(const struct latency *latency);

/* A step of a cumulative distribution: `count` durations took at most about bound_us. */
struct latency_step {
    uint64_t bound_us;
    uint64_t count;
};

enum { LATENCY_STEPS_MAX = 33 };

/* Writes the cumulative distribution for LATENCY HISTOGRAM, with the bounds of Redis, which double:
 * 1, 2, 4, 8, 16, 33, 66 … microseconds. Steps without new durations are omitted. Returns the
 * number of steps. O(LATENCY_BUCKETS). */
size_t latency_compute_distribution(const struct latency *latency,
                                    struct latency_step steps[static LATENCY_STEPS_MAX]);

/* A histogram of durations with buckets that double, as /metrics exports it. It is small enough to
 * be a member of a struct of counters. For percentiles, see server/stats/latency.h. */
#pragma once

#include <stdint.h>

enum {
    HISTOGRAM_FIRST_BITS = 2, /* the first bucket has the durations below 4 microseconds */
    HISTOGRAM_BUCKETS = 24,   /* the last bucket has the durations from 16.8 seconds on */
};

/* All zero is valid and empty. */
struct histogram {
    uint64_t buckets[HISTOGRAM_BUCKETS];
    uint64_t sum_us;
};

/* Returns the shortest duration that is too long for the bucket. The last bucket has no bound. */
static inline uint64_t histogram_bound_us(int bucket)
{
    return (uint64_t)1 << (HISTOGRAM_FIRST_BITS + bucket);
}

static inline int histogram_find_bucket(uint64_t us)
{
    int bucket = 64 - __builtin_clzll(us | (histogram_bound_us(0) - 1)) - HISTOGRAM_FIRST_BITS;
    return bucket < HISTOGRAM_BUCKETS ? bucket : HISTOGRAM_BUCKETS - 1;
}

static inline void histogram_add(struct histogram *histogram, uint64_t us)
{
    histogram->buckets[histogram_find_bucket(us)]++;
    histogram->sum_us += us;
}

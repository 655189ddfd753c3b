/* latency_add runs once per command, so it finds the bucket with a few bit operations. */
#include "server/stats/latency.h"

#include <math.h>

#include "base/util/assert.h"

enum { EXACT_BITS = 5 }; /* log2 of LATENCY_EXACT */

static size_t find_bucket(uint64_t us)
{
    if (us < LATENCY_EXACT)
        return (size_t)us;
    unsigned doubling = 63 - (unsigned)__builtin_clzll(us) - EXACT_BITS;
    if (doubling >= LATENCY_DOUBLINGS)
        return LATENCY_BUCKETS - 1;
    /* The position of the highest bit gives the doubling. The four bits after it give the step, one
     * of 16 buckets of this doubling. */
    uint64_t step = (us >> (doubling + EXACT_BITS - LATENCY_STEPS_BITS)) & 15;
    return LATENCY_EXACT + ((size_t)doubling << LATENCY_STEPS_BITS) + (size_t)step;
}

/* Returns the longest duration that belongs to the bucket, in microseconds. */
static uint64_t longest_duration_in_bucket(size_t bucket)
{
    ASSERT(bucket < LATENCY_BUCKETS);
    if (bucket < LATENCY_EXACT)
        return bucket;
    uint64_t doubling = (bucket - LATENCY_EXACT) >> LATENCY_STEPS_BITS;
    uint64_t step = (bucket - LATENCY_EXACT) & 15;
    return ((16 + step + 1) << (doubling + EXACT_BITS - LATENCY_STEPS_BITS)) - 1;
}

void latency_add(struct latency *latency, uint64_t us, uint64_t count)
{
    latency->buckets[find_bucket(us)] += count;
    latency->count += count;
    latency->sum_us += us * count;
}

void latency_merge(struct latency *latency, const struct latency *more)
{
    for (uint64_t i = 0, seen = 0; seen < more->count; seen += more->buckets[i++])
        latency->buckets[i] += more->buckets[i];
    latency->count += more->count;
    latency->sum_us += more->sum_us;
}

void latency_subtract(struct latency *latency, const struct latency *earlier)
{
    for (size_t i = 0; i < LATENCY_BUCKETS; i++) {
        if (latency->buckets[i] < earlier->buckets[i])
            return;
    }
    for (size_t i = 0; i < LATENCY_BUCKETS; i++)
        latency->buckets[i] -= earlier->buckets[i];
    latency->count -= earlier->count;
    latency->sum_us -= earlier->sum_us;
}

uint64_t latency_percentile(const struct latency *latency, double percent)
{
    ASSERT(percent >= 0 && percent <= 100);
    double wanted = ceil((double)latency->count * percent / 100);
    uint64_t seen = 0;
    for (size_t i = 0; i < LATENCY_BUCKETS; i++) {
        seen += latency->buckets[i];
        if (seen > 0 && (double)seen >= wanted)
            return longest_duration_in_bucket(i);
    }
    return 0;
}

/* No bucket spans a power of two, so each one is part of one bucket of the result. */
struct histogram latency_to_histogram(const struct latency *latency)
{
    struct histogram histogram = {.sum_us = latency->sum_us};
    for (uint64_t i = 0, seen = 0; seen < latency->count; seen += latency->buckets[i++]) {
        if (latency->buckets[i] > 0)
            histogram.buckets[histogram_find_bucket(longest_duration_in_bucket(i))] +=
                latency->buckets[i];
    }
    return histogram;
}

/* Returns the last bucket whose durations belong to the step. The bounds of the steps are 1, 2, 4,
 * 8, 16, 33, 66 … microseconds. From 33 on, each bound is in the first of the 16 buckets of a
 * doubling. */
static size_t last_bucket_of_step(size_t step)
{
    ASSERT(step < LATENCY_STEPS_MAX);
    if (step < EXACT_BITS)
        return (size_t)1 << step;
    if (step == LATENCY_STEPS_MAX - 1)
        return LATENCY_BUCKETS - 1;
    return LATENCY_EXACT + ((step - EXACT_BITS) << LATENCY_STEPS_BITS);
}

size_t latency_compute_distribution(const struct latency *latency,
                                    struct latency_step steps[static LATENCY_STEPS_MAX])
{
    size_t used = 0, bucket = 0;
    uint64_t seen = 0, before = 0;
    for (size_t step = 0; step < LATENCY_STEPS_MAX; step++, before = seen) {
        for (; bucket <= last_bucket_of_step(step); bucket++)
            seen += latency->buckets[bucket];
        /* Redis measures nanoseconds; its bounds are 1024 ns, 2048 ns and so on, plus 1/128. */
        if (seen > before)
            steps[used++] = (struct latency_step){((uint64_t)1032 << step) / 1000, seen};
    }
    ASSERT(seen == latency->count);
    return used;
}

/* Estimates how often keys and ranges of slots are used, for OBSERVE HOTKEYS and OBSERVE SLOTS.
 *
 * The sampler runs while it has a lease. It examines about 10,000 commands per second at most,
 * chosen at random, so its cost does not grow with the load. A sample counts for all commands that
 * it represents. At the end of each interval, the accesses of the slots become a row of the
 * history, and the accesses of the keys are halved together with the window that they describe. */
#pragma once

#include "base/codec/slot.h"
#include "base/util/prng.h"
#include "base/util/turn_time.h"
#include "server/stats/top_keys.h"

struct command_key;

enum {
    SAMPLER_LEASE_US = 60 * 1000 * 1000,
    SAMPLER_INTERVAL_MS = 5000,
    SAMPLER_ROWS_MAX = 180, /* a quarter of an hour */
    SAMPLER_RANGE_SLOTS = 128,
    SAMPLER_RANGES = SLOT_COUNT / SAMPLER_RANGE_SLOTS,
};

struct slot_heat {
    uint64_t time_ms; /* the Unix time at which the interval ends */
    uint64_t accesses[SAMPLER_RANGES];
};

struct key_sampler {
    struct top_keys *top;                /* NULL: the lease has ended */
    const struct slot_rules *slot_rules; /* borrowed; may be NULL */
    uint64_t lease_end_us;
    struct prng prng;

    uint64_t ratio;           /* A sample represents so many commands. */
    uint64_t countdown;       /* commands until the next sample, including it */
    uint64_t period_start_us; /* when the ratio was chosen */
    uint64_t period_samples;

    uint64_t window_start_us; /* `top` and `accesses` describe the time since then */
    uint64_t accesses;

    struct slot_heat open_row;
    struct slot_heat rows[SAMPLER_ROWS_MAX]; /* a ring */
    uint64_t rows_added;
};

struct key_sampler *key_sampler_new(const struct slot_rules *slot_rules,
                                    uint64_t seed); /* without a lease */
void key_sampler_free(struct key_sampler *sampler); /* NULL is legal */

/* Begins or extends the lease. */
void key_sampler_renew(struct key_sampler *sampler, struct turn_time now);

static inline bool key_sampler_is_active(const struct key_sampler *sampler)
{
    return sampler != NULL && sampler->top != NULL;
}

/* Returns the row at this position, the oldest first, or NULL after the last one. */
const struct slot_heat *key_sampler_row(const struct key_sampler *sampler, size_t position);

/* The following functions require an active sampler. */

/* To be called at the beginning of each turn. May end the lease. */
void key_sampler_update(struct key_sampler *sampler, struct turn_time now);

/* Counts a command. If the result is true, the caller must pass its keys to key_sampler_add. */
static inline bool key_sampler_selects(struct key_sampler *sampler)
{
    return --sampler->countdown == 0;
}

void key_sampler_add(struct key_sampler *sampler, int database, const struct bytes *argv,
                     const struct command_key *keys, int key_count);

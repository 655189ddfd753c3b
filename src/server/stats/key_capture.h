/* What HOTKEYS START collects: the keys on which commands spend the most time and network bytes. As
 * in Redis, the keys of a command get equal parts, and databases are not distinguished. */
#pragma once

#include "base/codec/slot.h"
#include "base/util/prng.h"
#include "base/util/turn_time.h"
#include "server/stats/top_keys.h"

struct command_key;

enum capture_metric { CAPTURE_CPU, CAPTURE_NET, CAPTURE_METRICS };

/* The weights of the sketches are in this fraction of a microsecond or byte. Otherwise the parts of
 * a fast command with many keys would all be 0. */
enum { CAPTURE_WEIGHT_UNIT = 1024 };

/* The arguments of HOTKEYS START. */
struct capture_options {
    bool has_metric[CAPTURE_METRICS];
    size_t key_count;      /* keys that HOTKEYS GET returns */
    uint64_t duration_us;  /* 0: until HOTKEYS STOP */
    uint64_t sample_ratio; /* One of so many commands is recorded. */
    bool selects_slots;
    uint8_t slots[SLOT_COUNT / 8]; /* with selects_slots: a bit for each selected slot */
};

/* The sums of a metric over the commands with keys. */
struct capture_totals {
    uint64_t all;
    uint64_t selected; /* of the commands in the selected slots */
    uint64_t sampled;  /* of the selected commands that were recorded */
};

/* Times at one moment, or their differences. */
struct capture_times {
    uint64_t elapsed_us;
    uint64_t user_us, system_us; /* processor time of the process */
};

struct key_capture {
    struct capture_options options;
    bool is_active;
    uint64_t start_wall_us;
    struct capture_times start, stop;
    struct capture_totals totals[CAPTURE_METRICS];
    struct top_keys *top[CAPTURE_METRICS]; /* NULL: the metric was not chosen */
    struct prng prng;
};

/* Returns an active capture. */
struct key_capture *key_capture_new(const struct capture_options *options, struct turn_time now,
                                    uint64_t seed);
void key_capture_free(struct key_capture *capture); /* NULL is legal */

/* Both functions require an active capture. key_capture_update stops it after its duration. */
void key_capture_stop(struct key_capture *capture, struct turn_time now);
void key_capture_update(struct key_capture *capture, struct turn_time now);

/* Records a command. REQUIRES: it has at least one key. */
void key_capture_add(struct key_capture *capture, const struct bytes *argv,
                     const struct command_key *keys, int key_count,
                     const uint64_t amounts[static CAPTURE_METRICS]);

/* Returns the times from the start until the stop, or until now. */
struct capture_times key_capture_times(const struct key_capture *capture, struct turn_time now);

static inline bool capture_has_slot(const struct capture_options *options, size_t slot)
{
    return !options->selects_slots || (options->slots[slot / 8] >> slot % 8 & 1) != 0;
}

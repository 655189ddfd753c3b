/* What INFO shows about the last RDB data that this process has loaded: from a file at its start,
 * or from a master. Any thread may set the counts. */
#pragma once

#include <stdatomic.h>

#include "base/metrics/metrics.h"

struct last_load {
    _Atomic uint64_t loaded_keys, expired_keys;
};

static inline void last_load_set(struct last_load *load, uint64_t loaded, uint64_t expired)
{
    load->loaded_keys = loaded;
    load->expired_keys = expired;
}

/* Borrows `load`. */
void last_load_add_metrics(struct last_load *load, struct metrics *metrics);

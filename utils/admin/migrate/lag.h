/* The barrier of a migration: waits until the target has applied every write that the source had
 * acknowledged before the call. No key is written. REQUIRES: STAGE_FOLLOWING. */
#pragma once

#include "migration.h"

enum lag_state { LAG_DOWN, LAG_COPYING, LAG_BEHIND, LAG_CAUGHT_UP };

struct lag {
    enum lag_state state;
    uint64_t time_us; /* how long the writes took to arrive; LAG_BEHIND: a lower bound */
    uint64_t size;    /* LAG_BEHIND: a lower bound of the missing bytes */
    char text[768];   /* all this for the operator */
};

/* Waits at most wait_us, and only while the link is up. */
MUST_USE bool lag_measure(struct migration *migration, uint64_t wait_us, struct lag *lag);

/* Fails unless the target has caught up within wait_us. */
MUST_USE bool lag_await(struct migration *migration, uint64_t wait_us);

/* Loads the keys that clients are likely to use next, before they do: on a follower the keys that
 * the leader uses, and after a start those that were in memory before (README.md). */
#pragma once

#include "base/metrics/metrics.h"
#include "exec/state/settings.h"

struct warm;

/* Borrows exec, whose other parts need not exist yet, and the pointers of the options. */
struct warm *warm_new(struct exec *exec, const struct exec_warm_options *options);
void warm_free(struct warm *warm); /* No job may be active. NULL is legal. */
void warm_add_metrics(struct warm *warm, struct metrics *metrics);

/* To be called in each turn. Does nothing without exec_limits.keeps_warm, and while the node stops,
 * because the stop waits until no load is active. */
void warm_continue(struct warm *warm);

/* Writes the list of the keys in memory for the next start. Blocks. REQUIRES: no job is active. */
void warm_save(struct warm *warm);

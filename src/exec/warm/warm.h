/* Loads the keys that clients are likely to use next, before they do: on a follower the keys that
 * the leader uses, and after a start those that were in memory before (README.md). */
#pragma once

#include "metrics/metrics.h"
#include "os/disk.h"
#include "os/worker.h"
#include "rpc/rpc.h"

struct exec;
struct warm;

struct warm_options { /* all pointers are borrowed */
    struct exec *exec;
    struct rpc *rpc; /* NULL: there are no other nodes */
    struct disk *disk;
    const char *dir;
    struct worker *worker; /* reads and writes the file; has a low priority */
};

struct warm *warm_new(const struct warm_options *options);
void warm_free(struct warm *warm); /* No job may be active. NULL is legal. */
void warm_add_metrics(struct warm *warm, struct metrics *metrics);

/* To be called in each turn before exec_start_background_work, until the node begins to stop. Does
 * nothing without exec_limits.keeps_warm. */
void warm_continue(struct warm *warm);

/* Writes the list of the keys in memory for the next start. Blocks. REQUIRES: no job is active. */
void warm_save(struct warm *warm);

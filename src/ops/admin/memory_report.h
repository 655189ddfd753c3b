/* Measures the memory of the process, for MEMORY and INFO memory. */
#pragma once

#include "base/metrics/metrics.h"
#include "base/os/memory.h"
#include "ops/cluster/cluster_state.h"

struct server;

/* All sizes are in bytes. */
struct memory_report {
    const struct cluster_state *cluster;
    const struct server *server;
    uint64_t startup; /* used memory after the start */
    uint64_t peak; /* largest used memory that was measured since the start or CONFIG RESETSTAT */
};

/* Measures `startup`. Borrows the arguments. */
void memory_report_init(struct memory_report *report, const struct cluster_state *cluster,
                        const struct server *server);
void memory_report_add_metrics(struct memory_report *report, struct metrics *metrics);

struct memory_figures {
    struct memory_allocator allocator; /* all zero if jemalloc is not linked */
    uint64_t resident;                 /* resident memory of the process */
    uint64_t used;                     /* allocated by the program */
    uint64_t peak;                     /* largest `used` that was measured so far */
    uint64_t startup;                  /* `used` after the start, but not more than now */
    uint64_t dataset;                  /* keys and values in memory */
};

struct memory_figures memory_report_measure(struct memory_report *report);

/* Returns the share of the dataset in the memory that was allocated since the start. */
double memory_dataset_percent(const struct memory_figures *figures);

/* Returns a / b, or 1 if b is 0. */
double memory_ratio(uint64_t a, uint64_t b);

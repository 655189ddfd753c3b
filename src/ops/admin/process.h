/* The metrics of the process: the sections "server", "cpu" and "cluster" of INFO. */
#pragma once

#include "base/metrics/metrics.h"
#include "ops/cluster/cluster_state.h"

enum { RUN_ID_SIZE = 40 };

struct process {
    const struct cluster_state *cluster;
    char run_id[RUN_ID_SIZE + 1]; /* random; shows monitoring tools that the node has restarted */
};

void process_init(struct process *process, const struct cluster_state *cluster, uint64_t seed);
void process_add_metrics(struct process *process, struct metrics *metrics);

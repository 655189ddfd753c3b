/* The metrics of shards, members and links. Each function borrows `cluster` for as long as the
 * metrics are read. */
#pragma once

#include "base/metrics/metrics.h"
#include "ops/cluster/cluster_state.h"

/* The section "replication" (role_metrics.c). */
void role_add_metrics(struct cluster_state *cluster, struct metrics *metrics);

/* The section "raft": this node, its links, its shards and their followers (raft_metrics.c). */
void raft_add_metrics(struct cluster_state *cluster, struct metrics *metrics);

/* The metrics that combine several components of the node, or all of its shards. Each function
 * borrows its argument for as long as the metrics are read. */
#pragma once

#include "admin/cluster_state.h"
#include "admin/saver.h"
#include "metrics/metrics.h"

/* The section "replication" (role_metrics.c). */
void role_add_metrics(struct cluster_state *cluster, struct metrics *metrics);

/* The section "raft": this node, its links, its shards and their followers (raft_metrics.c). */
void raft_add_metrics(struct cluster_state *cluster, struct metrics *metrics);

/* The log, the row buffers and LevelDB (storage_metrics.c). */
void storage_add_metrics(struct cluster_state *cluster, struct saver *saver,
                         struct metrics *metrics);

/* Fields for features of Redis that Quoin does not have (fixed_metrics.c). */
void fixed_add_metrics(struct metrics *metrics);

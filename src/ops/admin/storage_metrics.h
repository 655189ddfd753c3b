/* The metrics of the log, the row buffers and LevelDB, for all shards together. */
#pragma once

#include "base/metrics/metrics.h"
#include "ops/admin/flusher.h"

void storage_add_metrics(struct cluster_state *cluster, struct flusher *flusher,
                         struct metrics *metrics);

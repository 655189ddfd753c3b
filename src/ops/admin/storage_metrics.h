/* The metrics of the log, the row buffers and LevelDB, for all shards together. */
#pragma once

#include "ops/admin/flusher.h"
#include "base/metrics/metrics.h"

void storage_add_metrics(struct cluster_state *cluster, struct flusher *flusher,
                         struct metrics *metrics);

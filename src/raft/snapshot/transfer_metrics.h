/* The counters of snapshots as metrics. */
#pragma once

#include "raft/snapshot/transfer.h"

struct metrics;

void transfer_add_metrics(struct transfer *transfer, struct metrics *metrics);

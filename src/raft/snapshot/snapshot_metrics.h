/* The counters of snapshots as metrics. */
#pragma once

#include "raft/snapshot/snapshots.h"

struct metrics;

void snapshots_add_metrics(struct snapshots *snapshots, struct metrics *metrics);

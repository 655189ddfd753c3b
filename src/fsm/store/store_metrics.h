/* The counters of a store as metrics. INFO shows their sums over all shards. */
#pragma once

#include "base/metrics/metrics.h"

extern const struct metric store_metric_rows[]; /* describes struct store_counters */

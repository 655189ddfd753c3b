/* The counters of the write-ahead log as metrics. */
#pragma once

#include "base/metrics/metrics.h"

extern const struct metric_table wal_metrics, wal_histograms; /* The context is the struct wal. */

/* The rows that describe the counters of stats.h. server/metrics.c collects them. */
#pragma once

#include "base/metrics/metrics.h"

extern const struct metric stats_metric_rows[];       /* struct stats */
extern const struct metric stats_rate_metric_rows[];  /* struct stats_rates */
extern const struct metric stats_error_metric_rows[]; /* struct error_stats */

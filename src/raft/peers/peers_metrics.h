/* The counters of all links as metrics. */
#pragma once

#include "base/metrics/metrics.h"

extern const struct metric_table peers_metrics; /* The context is the struct peers. */

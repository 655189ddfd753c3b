/* The fields of INFO for features of Redis that Quoin does not have. */
#pragma once

#include "base/metrics/metrics.h"

void fixed_add_metrics(struct metrics *metrics);

/* These formats check directives whose value is a list of words. */
#pragma once

#include "base/config/directive.h"

extern const struct config_list_format save_format;     /* (seconds changes)*: "3600 1 300 100" */
extern const struct config_list_format shutdown_format; /* default, save, nosave, now, … */
extern const struct config_list_format percentiles_format; /* numbers from 0 to 100 */
extern const struct config_list_format oom_scores_format;  /* three numbers, -2000 to 2000 */
extern const struct config_list_format key_groups_format;  /* "none", or (prefix words)* */
extern const struct config_list_format replicaof_format;
extern const struct config_list_format slot_stats_format; /* cluster-slot-stats-enabled */

#include "server/stats/command_logs.h"

#include "base/config/config.h"

void command_logs_init(struct command_logs *logs)
{
    *logs = (struct command_logs){0};
    slowlog_init(&logs->slow);
    slowlog_init(&logs->large_requests);
    slowlog_init(&logs->large_replies);
}

void command_logs_fini(struct command_logs *logs)
{
    slowlog_fini(&logs->slow);
    slowlog_fini(&logs->large_requests);
    slowlog_fini(&logs->large_replies);
}

void command_logs_add_delay(struct command_logs *logs, const struct config *config,
                            enum latency_kind kind, uint64_t duration_us, uint64_t wall_us)
{
    int64_t threshold_ms = config->latency_monitor_threshold_ms;
    if (threshold_ms > 0 && duration_us / 1000 >= (uint64_t)threshold_ms)
        latency_monitor_add(&logs->latency, kind, wall_us / 1000000, duration_us / 1000);
}

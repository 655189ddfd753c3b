/* What SLOWLOG, COMMANDLOG and LATENCY show. CONFIG RESETSTAT does not reset these logs. */
#pragma once

#include "server/stats/latency_monitor.h"
#include "server/stats/slowlog.h"

struct config;

struct command_logs {
    struct slowlog slow, large_requests, large_replies;
    struct latency_monitor latency;
};

void command_logs_init(struct command_logs *logs);
void command_logs_fini(struct command_logs *logs);

/* Records a delay for LATENCY if it is at least as long as latency-monitor-threshold. wall_us is
 * the Unix time of the turn. */
void command_logs_add_delay(struct command_logs *logs, const struct config *config,
                            enum latency_kind kind, uint64_t duration_us, uint64_t wall_us);

/* Passes the keys and costs of executed commands to the statistics of hot keys
 * (server/stats/hot_keys.h). */
#pragma once

#include "server/request/command_stats.h"

/* Record a complete request, or a command of a transaction. REQUIRES: hot_keys.is_recording. */
void key_stats_record_request(struct session *session, const struct request_record *record);
void key_stats_record_queued(const struct exec_inner *inner);

/* Adds the network bytes of the queued commands to HOTKEYS, after the reply of EXEC was written. To
 * be called if the queue is discarded before EXEC is recorded. */
void key_stats_add_queue_sizes(struct session *session);

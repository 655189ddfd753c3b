/* Describes requests for server/stats/hot_keys.h. Like all statistics, they are recorded at their
 * home (command_stats.h). The commands of a transaction count one by one. A script counts for the
 * keys that it declares, as in Redis, so the report of a leader needs nothing for this purpose. */
#pragma once

struct exec_inner;
struct request_record;
struct session;

/* Both functions require hot_keys.is_recording. */
void key_uses_record_request(struct session *session, const struct request_record *record);
void key_uses_record_queued(const struct exec_inner *inner);

/* Adds the network bytes of the queued commands, which are known only when the reply of EXEC is
 * written. To be called if the queue is discarded before EXEC is recorded. */
void key_uses_add_sizes_of_transaction(struct session *session);

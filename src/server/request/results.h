/* What a forwarded request did comes back with its result (router/forward/report.h). At the origin
 * node, these functions pass the report to the same functions that record a request of this node
 * (command_stats.h, push/tracking.h). So a request is counted once in the cluster, at its origin
 * node, and it does not matter which node has executed it.
 *
 * A request that this node has executed, and that is repeated after a lost leadership, was recorded
 * the first time. A request whose client disconnects before the answer is not recorded. */
#pragma once

#include "exec/state/request.h"
#include "router/forward/origin.h"

struct command;
struct queued;
struct reply;
struct request;
struct session;

/* Returns whether the leader executes a queued command of a forwarded transaction. The others run
 * on this node, because they use the connection or the state of this node, like CLIENT. SELECT also
 * applies to the commands after it, so the leader executes it. HELLO and INFO keyspace run on both
 * nodes. The leader also publishes the messages, in the order of the keyspace events. With a token,
 * it executes all commands, because it stores their replies together (once_find_refused_command).
 */
bool results_command_runs_at_leader(const struct request *request, const struct queued *queued);

/* Returns whether the session must wait for the answer to this command before its next request,
 * because the command may cause pushes for the session. */
bool results_must_be_awaited(const struct session *session, const struct command *command);

/* Sets out->report_options and out->note for the session's request; all other fields are set
 * already. If the session waits for the answer, its pushes may be delayed until after the reply. */
void results_prepare_request(struct session *session, struct forward_request *out);

/* Records a request for which the session has not waited. `reply` is what the client receives. */
void results_record_pipelined(struct session *session, const struct origin_answer *answer,
                              struct bytes reply);

/* Records what the request for which the session waits has done. The request must then be finished
 * like any other. To be called for the answer of each shard. */
void results_record_awaited(struct session *session, const struct origin_answer *answer);

/* To be called instead of results_record_awaited for EXEC. If the leader has executed the
 * transaction, also runs the commands of this node, writes the whole reply, and returns true. */
bool results_complete_transaction(struct session *session, const struct origin_answer *answer,
                                  struct reply *reply);

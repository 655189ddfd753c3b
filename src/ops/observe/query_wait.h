/* The wait of a client for the answers of other nodes, which lasts at most one second. */
#pragma once

#include "commands/core/call.h"
#include "raft/rpc/queries.h"

/* Writes the reply for the client. `context` is that of the command. */
typedef void query_finish_fn(void *context, const struct query *query, struct reply *reply);

/* Takes the query. Calls `finish` at once if no answer is outstanding. Otherwise the request waits,
 * and `finish` is called later unless the client disconnects. */
void query_wait(struct query *query, struct call *c, query_finish_fn *finish);

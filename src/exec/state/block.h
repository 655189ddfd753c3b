/* Commands that wait until a key changes, such as BLPOP.
 *
 * If such a command finds no data, its request is blocked: it enters the queues of its keys. The
 * request runs again from its beginning when a change wakes it (keyspace/signals/waiters.h), when
 * its timeout ends, or when another client sends CLIENT UNBLOCK. */
#pragma once

#include "exec/internal.h"

/* Blocks a request whose command has called call_block. If the request was blocked before, it keeps
 * its old positions in the queues and its old deadline. */
enum exec_result exec_block_request(struct exec_shard *es, struct request *request,
                                    const struct call *c);

/* To be called before a request runs again that has waited for a key. If the leadership was lost
 * and won again in the meantime, the state that its command has stored may be wrong, and is
 * deleted. */
void exec_check_block_state(const struct exec_shard *es, struct request *request);

/* Removes the request from the queues of its keys. To be called when the request is complete or
 * cancelled. */
void exec_leave_key_queues(struct exec *exec, struct request *request);

/* Removes and returns the next blocked request whose key has changed, or NULL if there is none.
 * Skips requests for which the change brought no data. */
struct request *exec_next_woken_request(struct exec_shard *es);

/* Wakes the blocked requests whose timeout has ended. */
void exec_wake_timed_out_requests(struct exec *exec);

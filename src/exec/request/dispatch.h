/* Takes a request through its path: route, admit, prepare, and run.
 *
 * The caller (server/) provides the request, its arguments and the reply buffer. These must not
 * move until dispatch_request returns EXEC_DONE or dispatch_next_finished returns the request. */
#pragma once

#include "exec/state/request.h"

/* Runs one request. A transaction is one request: EXEC with its queued commands. The command must
 * not be RUN_LOCAL. The caller has already checked the command's name and arity, the permissions
 * and the connection state. */
enum exec_result dispatch_request(struct exec *exec, struct request *request);

/* Returns the next request that has waited and is now complete, or NULL if there is none. */
struct request *dispatch_next_finished(struct exec *exec);

/* Cancels a waiting request whose client has disconnected. Returns true if exec has dropped the
 * request. Returns false if the request is held, or runs on a fiber: a transaction is never
 * stopped halfway. The caller must then keep the request, its arguments and its reply buffer until
 * dispatch_next_finished returns the request. */
MUST_USE bool dispatch_cancel(struct exec *exec, struct request *request);

/* ---- for exec/ ---- */

/* Starts the request, or resumes its suspended task. The request must not be on any list. */
enum exec_result dispatch_start_or_resume(struct exec *exec, struct request *request);

/* Resumes the aborted task that has locked the shard until it uses no objects any more. Afterwards
 * the objects may be freed. */
void dispatch_end_aborted_task(struct exec_shard *es);

/* Starts the next steps of the jobs of services (exec/background/service_job.h), if they are
 * due. */
void dispatch_service_jobs(struct exec *exec);

/* Starts the requests of expiry_begin_overdue_key. To be called in each turn. */
void dispatch_overdue_expiries(struct exec *exec);

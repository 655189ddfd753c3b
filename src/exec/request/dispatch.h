/* Executes requests from their arrival to their reply. dispatch.c implements exec_run,
 * exec_next_finished_request and exec_cancel_request of exec/exec.h. */
#pragma once

#include "exec/state/state.h"

/* Starts the request, or resumes its suspended run. The request must not be on any list. */
enum exec_result exec_start_or_resume(struct exec *exec, struct request *request);

/* Resumes the aborted run that has locked the shard until it uses no objects any more. Afterwards
 * the objects may be freed. */
void exec_end_aborted_run(struct exec_shard *es);

/* Starts the next steps of the jobs of services (exec/background/service_job.h), if they are
 * due. */
void exec_continue_service_jobs(struct exec *exec);

/* Starts the requests of exec_begin_expiry_of_overdue_key. To be called in each turn. */
void exec_expire_overdue_keys(struct exec *exec);

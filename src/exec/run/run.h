/* A run executes one request on its own fiber, until the reply is complete. */
#pragma once

#include "exec/request/route.h"

/* Starts the run of an admitted request. `shard` has the keys of the request. NULL: the run uses
 * all shards of its route. Returns EXEC_DONE if the run has already ended and was freed. */
enum exec_result exec_begin_run(struct exec *exec, struct request *request, enum route_kind kind,
                                struct exec_shard *shard);

/* Continues a suspended run, either because its wait has ended or because it was aborted. */
enum exec_result exec_resume_run(struct run *run);

/* An offload moves work of a command to a helper thread. Meanwhile the run is suspended, and it has
 * locked its shard.
 *
 * If the leadership is lost, the run ends at once, but the thread may continue for a while and read
 * values of the command's keys. These values must not change until the thread is done. Therefore
 * the keys are removed from hot memory, and later commands load new copies. Values of at least
 * HOT_GARBAGE_SIZE bytes become garbage, which is not freed while the shard has an active offload.
 * For this reason the thread may read such big values in hot memory, but no smaller ones. */
#pragma once

#include "exec/internal.h"

/* Runs the work on a thread of the worker. Returns true when the work is done. Returns false if the
 * run was aborted; exec then frees the work. */
MUST_USE bool exec_offload_work(struct run *run, struct worker *worker, struct call_offload *work);
/* Implements call_env.run_offloaded. */
bool exec_offload_work_of_call(struct call *c, struct call_offload *work);

void exec_free_offloads(struct exec *exec); /* To be called after the workers were freed. */

/* An offload moves work that waits for another server (MIGRATE) to a helper thread. Meanwhile the
 * task is suspended, and it has locked its shard. Work that only needs the processor uses lend.h.
 *
 * If the leadership is lost, the task ends at once, but the thread may continue for a while and
 * read values of the command's keys. These values must not change until the thread is done.
 * Therefore the keys are removed from the object cache, and later commands load new copies. Values
 * of at least CACHE_GARBAGE_SIZE bytes become garbage, which is not freed while the shard has an
 * active offload. For this reason the thread may read such big values in the object cache, but no
 * smaller ones. */
#pragma once

#include <stdatomic.h>

#include "exec/task/task.h"

/* Requests the helper threads of offloads (exec/task/offload.h) to stop early. To be called when
 * the process is about to end. */
void offload_cancel_all(struct exec *exec);

/* ---- for exec/ ---- */

/* The work of an offload. It is embedded in a struct that contains its data. */
struct offload_work {
    void (*run)(struct offload_work *work); /* called on the helper thread */
    /* Frees the work. Called only if offload_run returned false, perhaps much later. */
    void (*free)(struct offload_work *work);
    atomic_bool is_given_up; /* true if the task was cancelled; long work should then stop */
};

/* Runs the work on a thread of the worker. Returns true when the work is done. Returns false if the
 * task was aborted; exec then frees the work. */
MUST_USE bool offload_run(struct task *task, struct worker *worker, struct offload_work *work);

void offload_free_all(struct exec *exec); /* To be called after the workers were freed. */

/* Returns the number of helper threads that may be reading values of the shard. */
size_t offload_count(const struct exec_shard *es);

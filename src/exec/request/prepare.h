/* Prepares a request for execution: fills in its struct call, and loads its cold keys. */
#pragma once

#include "exec/load/load.h"
#include "exec/state/state.h"

void prepare_call_in_shard(struct exec_shard *es, struct call *c, struct request *request);
/* For a task that uses several shards, or none. Its commands find no object cache in the call. */
void prepare_call_without_shard(struct exec *exec, struct call *c, struct request *request,
                                uint64_t now_us);

/* Loads the cold keys of a command that runs without a fiber. Returns true if all its keys are in
 * memory or known to be absent. Otherwise returns false: the request waits for loads, or
 * has_load_failed or loads_in_task is set in request->wait. */
MUST_USE bool prepare_keys_of_call(struct exec_shard *es, struct call *c, struct request *request);

/* Begins or continues the batch preload of a request, if it needs one. Returns false if the request
 * waits for it. */
MUST_USE bool prepare_many_keys(struct exec_shard *es, struct request *request);

/* Loads the cold keys of a request that will run on a fiber, including its watched keys and the
 * keys of queued commands. Returns false if the request waits for loads. This is only an
 * optimisation: some keys may still be cold when their command runs, for instance after a SELECT or
 * beyond KEYS_PRELOADED_MAX. Such a key suspends the task. */
MUST_USE bool prepare_keys_of_request(struct exec_shard *es, struct request *request);

/* Returns whether a replica read must continue on a fiber because its keys have changed after each
 * of several loads. While a fiber reads the replica, committed entries wait. */
static inline bool prepare_read_needs_fiber(const struct request *request)
{
    return request->wait.reads_replica && request->wait.load_rounds > LOAD_ROUNDS_MAX;
}

/* Returns whether the request may be suspended in the middle, and therefore needs a fiber. */
static inline bool prepare_needs_fiber(const struct request *request)
{
    return request->queue != NULL || (request->command->runs & RUN_SUSPENDS) != 0 ||
           prepare_read_needs_fiber(request) || request->wait.batch_preload != NULL ||
           request->wait.loads_in_task;
}

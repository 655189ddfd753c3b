/* Prepares a request for execution: fills in its struct call, and loads its cold keys. */
#pragma once

#include "exec/state/state.h"

void exec_prepare_call(struct exec_shard *es, struct call *c, struct request *request);
/* For a run that uses several shards, or none. Its commands find no hot memory in the call. */
void exec_prepare_call_without_shard(struct exec *exec, struct call *c, struct request *request,
                                     uint64_t now_us);

/* Loads the cold keys of a command that runs without a fiber. Returns true if all its keys are in
 * memory or known to be absent. Otherwise returns false: the request waits for loads, or
 * request->wait.has_load_failed is set. */
MUST_USE bool exec_load_call_keys(struct exec_shard *es, struct call *c, struct request *request);

/* Begins or continues the bulk load of a request, if it needs one. Returns false if the request
 * waits for it. */
MUST_USE bool exec_load_many_keys(struct exec_shard *es, struct request *request);

/* Loads the cold keys of a request that will run on a fiber, including its watched keys and the
 * keys of queued commands. Returns false if the request waits for loads. This is only an
 * optimisation: some keys may still be cold when their command runs, for instance after a SELECT or
 * beyond KEYS_PRELOADED_MAX. Such a key suspends the run. */
MUST_USE bool exec_load_request_keys(struct exec_shard *es, struct request *request);

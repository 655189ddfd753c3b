/* Reads of replicas count for eviction. A replica adds the keys that it reads to the sample of its
 * home (router/forward/read_sample.h). The leader passes the received samples to
 * exec_use_sampled_keys. */
#pragma once

#include "exec/state/state.h"

/* Adds the keys of a request that reads the replica to the sample, unless it is full. Keys that a
 * script does not declare are left out. */
void exec_sample_replica_read(const struct exec_shard *es, const struct request *request);

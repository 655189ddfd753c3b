/* Reads of replicas count for eviction. A replica adds the keys that it reads to the sample of its
 * origin node (router/forward/read_sample.h). The leader passes the received samples to
 * replica_reads_use_sample. */
#pragma once

#include "exec/state/state.h"

/* Records that replicas have read the keys of a sample (router/forward/read_sample.h). Returns
 * false if the shard is busy, and the call should be repeated later. */
MUST_USE bool replica_reads_use_sample(struct exec *exec, uint32_t shard, struct bytes sample);

/* ---- for exec/ ---- */

/* Adds the keys of a request that reads the replica to the sample, unless it is full. Keys that a
 * script does not declare are left out. */
void replica_reads_sample(const struct exec_shard *es, const struct request *request);

/* The attempts for the targets UPSTREAM_SERVER and UPSTREAM_NONE. Both functions run on the import
 * thread, after shard_queues_read_positions. */
#pragma once

#include "ops/import/shard_queues.h"

/* Makes the shards read-only, and follows the master until the attempt fails or must end. */
void follow_master(struct attempt *attempt, struct shard_queues *queues);

/* Lets the shards accept writes. If the data of any shard are incomplete, all get the mode
 * ABANDONED instead. */
void follow_nobody(struct attempt *attempt, struct shard_queues *queues);

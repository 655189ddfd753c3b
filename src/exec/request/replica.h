/* Suspended tasks of READONLY connections, which read a shard that another node leads. */
#pragma once

#include "exec/state/state.h"

/* Returns whether committed entries must wait because a suspended task reads the replica. When the
 * waiting entries exceed DEFERRED_SIZE_MAX, redirects the task to the leader and returns false. */
bool replica_must_defer_entries(struct exec_shard *es);

/* Restarts all tasks that read the replica. To be called when a snapshot has replaced its rows, and
 * when this node becomes the leader. */
void replica_restart_reads(struct exec_shard *es);

/* Changes of the leadership and snapshots, which invalidate what a shard has in memory. */
#pragma once

#include "base/util/turn_time.h"
#include "exec/state/request.h"

/* Processes gained and lost leaderships. After a loss, aborts tasks and drops changes that were not
 * applied (L9). Called after the Raft cores have run, and before any other function of exec. */
void leadership_update(struct exec *exec, struct turn_time now);

/* Must be called after a snapshot has replaced the rows of the shard. `index` is the log index of
 * the snapshot, `rows` has its M and N rows. */
void leadership_handle_snapshot(struct exec *exec, uint32_t shard, uint64_t index,
                                struct bytes rows);

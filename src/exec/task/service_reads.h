/* The reads of a service that wait for the log or the disk: ranges of an index, and many keys at
 * once (commands/service/indexes.h).
 *
 * A task holds its shard, also while it is suspended. For these reads it *releases* the shard, if
 * nothing depends on that lock:
 *
 *   - The step of a participant has the locks of its keys, and its changes are held.
 *   - A single command that only reads has nothing to keep. The same holds for the order of a
 *     background job before its first change. If a definition has changed when such a task has its
 *     shard again, it starts again.
 *
 * Any other task keeps the shard. A prepared participant cannot finish meanwhile, so such a task
 * starts again as a transaction if it would have to wait for one. */
#pragma once

#include "commands/core/call.h"

/* These functions implement call_env.read_index and call_env.load_keys. */
bool service_reads_read_index(struct call *c, const struct index_range *range, struct buf *rows,
                              bool *is_complete);
void service_reads_load_keys(struct call *c, const struct bytes *keys, size_t count);

/* Implements call_env.begin_large_read, for a task of one shard and for a coordinator. */
bool service_reads_begin_large_read(struct call *c);

/* Implements call_env.expect_service_work. Of all tasks, only a large read releases its shard. So
 * other requests do not wait for the whole queue of these reads, and only one keeps its copies. */
void service_reads_expect_work(struct call *c, uint64_t work);

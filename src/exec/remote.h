/* Passes to exec/ what the leaders of remote or lagging shards report
 * (exec/state/remote_shard.h). */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

struct exec;

/* For the leader of the shard. O(databases in use). */
void exec_append_summary(const struct exec *exec, uint32_t shard, struct buf *out);
/* Call it after shard_receive_announcement if the summary is part of an announcement. Returns false
 * if it is malformed. */
MUST_USE bool exec_receive_summary(struct exec *exec, uint32_t shard, struct bytes summary);

/* While clients cache keys (exec.tracks_changes), the caller reads the log of each remote shard
 * after events_reported_index. It passes each entry to the first function, with the rows of
 * archive_reader_of_changed_keys. The second one passes over the entries up to the announced
 * position, if the log is compacted, and returns whether there were any. The outbox must be emptied
 * afterwards. */
void exec_report_remote_entry(struct exec *exec, uint32_t shard, uint64_t index, struct bytes rows);
bool exec_report_remote_gap(struct exec *exec, uint32_t shard);
/* Returns whether the rows end a transaction whose other parts in remote shards are not reported
 * yet. If they were reported now, all caches would be dropped (exec/replica/txn_positions.h). */
bool exec_awaits_remote_parts(const struct exec *exec, uint32_t shard, struct bytes rows);

/* Which shards a run uses, and its lock on them. */
#pragma once

#include "exec/task/run.h"

/* Returns whether commands for the whole database (KEYS, SCAN, DBSIZE, …) include this shard in
 * their result. */
bool task_includes_shard(const struct run *run, const struct exec_shard *es);

/* Returns whether the run may read keys of this shard: the shard that its request belongs to, or
 * one that task_includes_shard allows. */
bool task_may_read_shard(const struct run *run, const struct exec_shard *es);

/* Returns the next shard of the run whose id is `id` or larger, or NULL. */
struct exec_shard *task_next_shard(const struct run *run, uint32_t id);

/* Sets the shards of a new run. An exclusive run locks them, so that no other request runs on them.
 * No other run has locked them, because admission has checked this in the same turn. */
void task_lock_shards(struct run *run, bool uses_all_shards);
void task_unlock_shards(struct run *run);

/* Unlocks the shards of the run, and admits the requests that have waited for its end. */
void task_unlock_shards_and_wake_queues(struct run *run);

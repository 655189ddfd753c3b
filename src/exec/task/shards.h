/* Which shards a task uses, and its lock on them. */
#pragma once

#include "exec/task/task.h"

/* Returns whether commands for the whole database (KEYS, SCAN, DBSIZE, …) include this shard in
 * their result. */
bool task_includes_shard(const struct task *task, const struct exec_shard *es);

/* Returns whether the task may read keys of this shard: the shard that its request belongs to, or
 * one that task_includes_shard allows. */
bool task_may_read_shard(const struct task *task, const struct exec_shard *es);

/* Returns the next shard of the task whose id is `id` or larger, or NULL. */
struct exec_shard *task_next_shard(const struct task *task, uint32_t id);

/* Sets the shards of a new task. An exclusive task locks them, so that no other request runs on
 * them. No other task has locked them, because admission has checked this in the same turn. */
void task_lock_shards(struct task *task, bool uses_all_shards);
void task_unlock_shards(struct task *task);

/* Unlocks the shards of the task, and admits the requests that have waited for its end. */
void task_unlock_shards_and_wake_queues(struct task *task);

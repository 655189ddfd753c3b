/* Undoes transactions and scripts that cannot run to their end.
 *
 * A task *fails* if its script is killed, or if one of its commands fails for a reason that Redis
 * does not have (call.fails_task). It then executes nothing more, its changes are undone, and its
 * whole reply is one error. Other errors undo nothing, as in Redis.
 *
 * Changes are undone like after a lost leadership: the changed objects are dropped, and are loaded
 * again from their rows (L7). Before that, the changes of earlier requests are proposed as an entry
 * of their own (data/keyspace/cache_savepoint.c) and applied. Events, messages and notifications of
 * watches are held back until the task ends. Blocked requests may be woken, but find their keys
 * unchanged. */
#pragma once

#include "exec/task/task.h"

/* To be called before a transaction or script runs on a shard that this node leads. */
void undo_set_savepoint(struct task *task);

/* Makes the task fail with this error, which has no '-' and no line end. Has no effect if the task
 * has failed or was aborted before, or if its changes cannot be undone. Copies the error. */
void undo_fail_task(struct task *task, struct bytes error);
/* The same with the error reply that begins at this position of the reply buffer. */
void undo_fail_task_with_reply(struct task *task, size_t reply_begin);
/* Makes the task fail without a reply. After it is undone, its request is admitted again, as a
 * transaction over several shards. No effect if the task has failed or was aborted before. */
void undo_start_task_again(struct task *task);
/* For a coordinator, whose next attempt uses the same task. */
void undo_clear_error(struct task *task);
void undo_discard_messages(struct task *task);
/* Inserts a text before the error of a task that has failed. */
void undo_prefix_error(struct task *task, struct bytes prefix);

/* To be called on the fiber of the task after its last command. If the task has failed, undoes it,
 * which may suspend it, and replaces the reply from `reply_begin` on. Otherwise notifies the
 * watches. */
void undo_or_keep_changes(struct task *task, size_t reply_begin);

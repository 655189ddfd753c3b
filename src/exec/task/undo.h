/* Undoes transactions and scripts that cannot run to their end.
 *
 * A run *fails* if its script is killed, or if one of its commands fails for a reason that Redis
 * does not have (call.fails_run). It then executes nothing more, its changes are undone, and its
 * whole reply is one error. Other errors undo nothing, as in Redis.
 *
 * Changes are undone like after a lost leadership: the changed objects are dropped, and are loaded
 * again from their rows (L7). Before that, the changes of earlier requests are proposed as an entry
 * of their own (data/keyspace/hot_savepoint.c) and applied. Events, messages and notifications of
 * watches are held back until the run ends. Blocked requests may be woken, but find their keys
 * unchanged.
 *
 * The memory-only mode has no rows. There a run can fail only until it has changed data. */
#pragma once

#include "exec/task/run.h"

/* To be called before a transaction or script runs on a shard that this node leads. */
void undo_set_savepoint(struct run *run);

/* Makes the run fail with this error, which has no '-' and no line end. Has no effect if the run
 * has failed or was aborted before, or if its changes cannot be undone. Copies the error. */
void undo_fail_task(struct run *run, struct bytes error);
/* The same with the error reply that begins at this position of the reply buffer. */
void undo_fail_task_with_reply(struct run *run, size_t reply_begin);
/* Makes the run fail without a reply. After it is undone, its request is admitted again, as a
 * transaction over several shards. No effect if the run has failed or was aborted before. */
void undo_start_task_again(struct run *run);
/* For a coordinator, whose next attempt uses the same run. */
void undo_clear_error(struct run *run);
void undo_discard_messages(struct run *run);
/* Inserts a text before the error of a run that has failed. */
void undo_prefix_error(struct run *run, struct bytes prefix);

/* To be called on the fiber of the run after its last command. If the run has failed, undoes it,
 * which may suspend it, and replaces the reply from `reply_begin` on. Otherwise notifies the
 * watches. */
void undo_or_keep_changes(struct run *run, size_t reply_begin);

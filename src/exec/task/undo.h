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
void exec_set_savepoint(struct run *run);

/* Makes the run fail with this error, which has no '-' and no line end. Has no effect if the run
 * has failed or was aborted before, or if its changes cannot be undone. Copies the error. */
void exec_fail_run(struct run *run, struct bytes error);
/* The same with the error reply that begins at this position of the reply buffer. */
void exec_fail_run_with_reply(struct run *run, size_t reply_begin);
/* Makes the run fail without a reply. After it is undone, its request is admitted again, as a
 * transaction over several shards. No effect if the run has failed or was aborted before. */
void exec_start_run_again(struct run *run);
/* For a coordinator, whose next attempt uses the same run. */
void exec_clear_run_error(struct run *run);
void exec_discard_messages_of_run(struct run *run);
/* Inserts a text before the error of a run that has failed. */
void exec_prefix_run_error(struct run *run, struct bytes prefix);

/* To be called on the fiber of the run after its last command. If the run has failed, undoes it,
 * which may suspend it, and replaces the reply from `reply_begin` on. Otherwise notifies the
 * watches. */
void exec_keep_or_undo_changes(struct run *run, size_t reply_begin);

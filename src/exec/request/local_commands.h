/* Commands with RUN_LOCAL inside a transaction or script that may start again. Their effects are
 * not undone with an attempt, so an attempt that can still meet a conflict must not execute them.
 *
 *   - Most queued commands are *deferred*: they run when the request has succeeded, and their
 *     replies are inserted at their places. The origin node of a forwarded EXEC does the same.
 *   - A script needs each reply at once, and EVALSHA needs the SCRIPT LOAD before it. Such a
 *     command runs at its place, but only when the request has locked all shards.
 *   - The effects of SELECT and PUBLISH end with the attempt, and ACL LIST has none. */
#pragma once

#include "exec/task/task.h"

/* The deferred commands of one attempt. All zero is valid. */
struct deferred_commands {
    struct buf commands;
};

/* Returns whether the queued command must be deferred. */
bool local_commands_must_defer(const struct task *task, const struct command *command);

/* Defers the command, whose reply belongs at the present end of the reply. The caller reports it as
 * INNER_DEFERRED. */
void local_commands_defer(struct task *task, struct deferred_commands *deferred,
                          const struct queued *queued);

/* To be called when the task cannot start again. Executes the commands unless the task has failed
 * or was aborted, and frees them. Never suspends the task. */
void local_commands_end_deferred(struct task *task, struct deferred_commands *deferred);

/* To be called before the present command of any task, if it has RUN_LOCAL and is not deferred.
 * Returns false if the task has failed instead, for instance to lock all shards. */
MUST_USE bool local_commands_prepare(struct task *task);

/* Executes EXEC, and each command inside a transaction or a script. */
#pragma once

#include "exec/request/local_commands.h"

/* The main function of a task whose command is EXEC. The caller passes `deferred` to
 * local_commands_end_deferred afterwards. */
void multi_run(struct task *task, struct deferred_commands *deferred);

/* Executes the command that task->call names (argv, argc, command) as a part of the task, with its
 * own statistics. `container` is the container command, such as CLIENT for CLIENT ID, or NULL. */
void multi_run_inner_command(struct task *task, const struct command *container);

/* The same without statistics. Returns false if the task must not continue without the command. */
MUST_USE bool multi_execute_inner_command(struct task *task);

/* Reports EXEC_BEFORE_SCRIPT if the command of the task is a script, which is about to begin. */
void multi_report_script(struct task *task);

/* Executes EXEC, and each command inside a transaction or a script. */
#pragma once

#include "exec/request/local_commands.h"

/* The main function of a run whose command is EXEC. The caller passes `deferred` to
 * local_commands_end_deferred afterwards. */
void multi_run(struct run *run, struct deferred_commands *deferred);

/* Executes the command that run->call names (argv, argc, command) as a part of the run, with its
 * own statistics. `container` is the container command, such as CLIENT for CLIENT ID, or NULL. */
void multi_run_inner_command(struct run *run, const struct command *container);

/* The same without statistics. Returns false if the run must not continue without the command. */
MUST_USE bool multi_execute_inner_command(struct run *run);

/* Reports EXEC_BEFORE_SCRIPT if the command of the run is a script, which is about to begin. */
void multi_report_script(struct run *run);

/* Executes EXEC, and each command inside a transaction or a script. */
#pragma once

#include "exec/internal.h"

/* The main function of a run whose command is EXEC. */
void exec_run_transaction(struct run *run);

/* Executes the command that run->call names (argv, argc, command) as a part of the run, with its
 * own statistics. `container` is the container command, such as CLIENT for CLIENT ID, or NULL. */
void exec_run_inner_command(struct run *run, const struct command *container);

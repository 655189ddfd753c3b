/* Executes long commands on a helper thread, so that the event loop continues meanwhile.
 *
 * A command that will take longer than a few milliseconds moves to a helper thread together with
 * its fiber (call_expect_work). Its run has locked the shard, and the event loop lends the hot
 * memory of the shard to the thread: until the thread returns it, es->hot is NULL.
 *
 *     event loop   ... run ... | other shards, PING, links, log ...          | run ends, reply
 *     thread                   | command changes hot memory, encodes rows    |
 *
 * exec/state/loan.h describes what waits until the shard is returned. */
#pragma once

#include "exec/task/run.h"

/* Implements call_env.begin_long_work and call_env.end_long_work. */
enum call_thread exec_move_command_to_helper(struct call *c);
void exec_return_command_to_loop(struct call *c);

/* Closes and proposes the open entry of the run. If the entry is large, a helper thread encodes its
 * rows. Called on the fiber of the run, after its last change. Ends the savepoint of the run. */
void exec_close_entry_of_run(struct run *run);

/* Submits the job that continues the run on a helper thread. Called when the fiber of the run was
 * suspended with run->wants_helper. */
void exec_continue_on_helper(struct run *run);

/* Takes the shard back without continuing the run. To be called when the process ends, after the
 * helper threads have ended. */
void exec_abandon_lend(struct exec_shard *es);

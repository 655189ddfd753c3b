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

/* Returns whether the shard has an open entry. The open entry already uses the next log index, so
 * nothing else may be proposed. While a run is suspended, its entry stays open across turns. */
bool lend_has_open_entry(const struct exec *exec, uint32_t shard);

/* ---- for exec/ ---- */

/* Implements call_env.begin_long_work and call_env.end_long_work. */
enum call_thread lend_move_to_helper(struct call *c);
void lend_return_to_loop(struct call *c);

/* Closes and proposes the open entry of the run. If the entry is large, a helper thread encodes its
 * rows. Called on the fiber of the run, after its last change. Ends the savepoint of the run. */
void lend_close_entry(struct run *run);

/* Submits the job that continues the run on a helper thread. Called when the fiber of the run was
 * suspended with run->wants_helper. */
void lend_continue_on_helper(struct run *run);

/* Takes the shard back without continuing the run. To be called when the process ends, after the
 * helper threads have ended. */
void lend_abandon(struct exec_shard *es);

/* The phases of a turn, as node/turn.c calls them. */
#pragma once

#include "base/util/turn_time.h"
#include "exec/state/request.h"

/* Proposes an entry without rows, which only advances the time of the log. Returns false if this
 * node does not lead the shard, or cannot propose an entry now. */
MUST_USE bool exec_propose_time(struct exec *exec, uint32_t shard);

/* exec_begin_turn is called after input was read, and before dispatch_request. */
void exec_begin_turn(struct exec *exec, struct turn_time now);
/* Starts background reads and deferred loads, and writes the scripts that were added. */
void exec_start_background_work(struct exec *exec);
void exec_apply_entries(struct exec *exec); /* applies committed entries, which opens gates */
void exec_end_turn(struct exec *exec);      /* pages out objects and frees garbage */

/* Makes the shards without work idle, after all phases of a turn. REQUIRES: they have an
 * active set. */
void exec_deactivate_shards(struct exec *exec);
/* Asserts that an idle shard has no work, and has not changed since it was last active. */
void exec_check_idle(const struct exec *exec, uint32_t shard);

/* Returns whether the loop must start the next turn at once. */
bool exec_has_work(const struct exec *exec);
/* Returns whether everything is applied and no task or load is active. */
bool exec_is_idle(const struct exec *exec);

/* Returns whether a suspended task continues in the next turn, or a request waits for a short time.
 * The loop may then sleep only briefly. */
bool exec_needs_turn_soon(const struct exec *exec);
/* Returns whether DEBUG RELOAD waits for a flush, which must start at once. */
bool exec_wants_flush(const struct exec *exec);
/* Returns whether clients will soon wait for a job of the store worker, as during a split. */
bool exec_needs_store_worker(const struct exec *exec);

/* To be called when the process ends. Afterwards dispatch_cancel drops each request without a task.
 */
void exec_release_held_requests(struct exec *exec);

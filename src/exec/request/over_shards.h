/* Runs a request over several shards as a transaction (exec/coordinator/README.md): what it locks,
 * and how each of its commands reaches the parts. */
#pragma once

#include "exec/task/run.h"

/* Starts the run of an admitted request at the leader of its first shard. */
enum exec_result exec_begin_over_shards(struct exec_shard *first, struct request *request);

/* To be called whenever exec has started or resumed a request with a transaction. Frees the
 * transaction if the request is complete. */
void exec_continue_over_shards(struct request *request, enum exec_result result);

/* Like exec_cancel_request, for a request with a transaction. */
void exec_cancel_over_shards(struct request *request);

/* Returns whether a request of one shard is a script that has needed several ones before. */
bool exec_expects_several_shards(const struct exec *exec, const struct request *request);

/* For a run of one shard that may start again: returns whether its present command can run in this
 * shard. If not, the run fails, and starts again as a transaction. */
MUST_USE bool exec_check_shard_of_command(struct run *run);

/* The same for a key that the action of a service is about to use (call_env.may_use_further_key).
 */
bool exec_may_use_further_key(const struct call *c, struct bytes key);

/* Executes the present command of a coordinator's run, like call_run. */
void exec_run_command_over_shards(struct run *run);

/* Executes the first queued commands in one round, as far as each of them needs only one step.
 * Returns their number, which may be 0. `finish` is called for each command after its reply. */
int exec_run_queued_steps(struct run *run, const struct queued *queue, int count,
                          void (*finish)(struct run *run, size_t reply_begin));

/* Returns the command that a step names with TXN_COMMAND_INTERNAL, or NULL. */
const struct command *exec_find_step_command(struct bytes name);

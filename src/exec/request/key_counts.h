/* INFO keyspace inside a transaction counts the keys at its place, as DBSIZE does. For this, a
 * coordinator locks all shards and adds up their counts. The other sections must show the node of
 * the client, after its deferred commands (local_commands.h, server/request/results.h). So INFO
 * runs a second time among these, and takes only the counts from its first reply. */
#pragma once

#include "base/metrics/info.h"
#include "exec/state/request.h"

struct task;

static inline bool key_counts_are_shown(const struct queued *command)
{
    return command_has_trait(command->command, TRAIT_SECTIONS) &&
           metrics_is_requested(SECTION_KEYSPACE, command->argv + 1, command->argc - 1);
}

/* Returns whether this is true for any queued command of the request. */
bool key_counts_are_queued(const struct request *request);

/* Runs the present command of a coordinator, which shows the counts. The attempt may end instead.
 */
void key_counts_run_command(struct task *task);

/* Gives the last reply, which is at `begin`, the counts of an earlier one. Has no effect if either
 * is an error. */
void key_counts_replace(struct reply *reply, size_t begin, struct bytes earlier);

/* The internal command with which a participant replies its counts. */
extern const struct command key_counts_command;

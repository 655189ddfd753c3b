/* INFO keyspace inside a transaction counts the keys at its place, as DBSIZE does. The node of the
 * client cannot do this, because the changes are not committed yet, and may be on other nodes. So a
 * coordinator locks all shards and adds up their counts, and an origin node takes this section from
 * the reply of the leader (server/request/results.h). */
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

/* The internal command with which a participant replies its counts. */
extern const struct command key_counts_command;

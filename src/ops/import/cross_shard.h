/* Applies a command whose keys belong to several shards. Commands such as DEL and MSET are divided
 * by their keys. In a unit (shard_queues.h), the transaction executes any other command as it is.
 * Without a unit, such a command has one *destination*, and takes three steps:
 *
 *   1. The other shards, its *sources*, apply all earlier commands, and return their values.
 *   2. The destination applies its part, and stores the offset after the command.
 *   3. The sources apply their parts, such as the deletion of a renamed key.
 *
 * No source passes the command before step 2 is committed. So after any interruption, either the
 * destination has the effect, or the sources still have the values for it. */
#pragma once

#include "ops/import/shard_queues.h"

/* A command of the upstream, and the places before and after it. */
struct cross_command {
    const struct command *command;
    const struct bytes *argv;
    int argc;
    struct place begin, end;
};

/* Leaves the items of the last step unmarked. May block. Returns false like the functions of
 * shard_queues.h. */
MUST_USE bool cross_shard_apply(struct attempt *attempt, struct shard_queues *queues,
                                const struct cross_command *command);

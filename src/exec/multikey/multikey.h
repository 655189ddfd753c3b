/* Runs one command whose keys are in several shards, as steps of a transaction. The command has the
 * same reply, events and counts as with one shard. README.md explains the rules. */
#pragma once

#include "commands/core/call.h"

struct txn;

/* Returns whether the command must run through multikey_run even if all its declared keys are in
 * one shard, because it uses further keys (SORT with patterns). O(1) for other commands. */
bool multikey_has_undeclared_keys(const struct command *command, const struct bytes *argv,
                                  int argc);

/* Runs the command of the call on the fiber of the coordinator. `c` has no shard. The function
 * reads its command, arguments, database, time, random number, in_transaction, in_script and block.
 * REQUIRES: its keys are in several shards, or multikey_has_undeclared_keys.
 *
 * The function writes the reply, and sets has_failed and fails_task. A command that blocks has no
 * reply, and has called call_block, so c->block describes its wait; its waiters are in the queues
 * of its keys. The transaction collects the events, changes and counts.
 *
 * Returns false if the attempt has ended. The reply is then incomplete. */
MUST_USE bool multikey_run(struct txn *txn, struct call *c);

/* Returns the command that a step names with TXN_COMMAND_INTERNAL, or NULL. A participant treats it
 * like a command of the table: it checks the arity, finds the keys with command_find_keys, and
 * calls the function, which accepts any other arguments (L11). */
const struct command *multikey_find_internal_command(struct bytes name);

/* MULTI, EXEC, DISCARD, WATCH, UNWATCH. */
#pragma once

#include "commands/command.h"

struct session;

extern const struct command transaction_commands[];

/* Returns whether EXEC can execute the client's transaction. It cannot if the client has not sent
 * MULTI, or if the transaction is aborted. */
bool transaction_can_run(const struct session *session);

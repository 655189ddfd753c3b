/* ONCE token command …: the client's side (exec/request/once.h has the rest). */
#pragma once

#include "commands/core/command.h"

struct session;
struct transaction;

/* Returns whether the request is ONCE token EXEC inside MULTI. Such a request is checked only after
 * once_unwrap_request, because a refused EXEC must discard the transaction. */
bool once_ends_transaction(const struct session *session);

/* Makes the command inside of ONCE the client's request, with the token. To be called when the
 * request itself is permitted. */
void once_unwrap_request(struct session *session);

/* Returns whether a request with a token may execute this command. It must use the keys of one
 * shard, because the reply is stored there. */
bool once_accepts_command(const struct command *command);

/* Returns whether the arguments are ONCE, a token, and an action of a service that writes. This
 * needs no permission for ONCE, because the port of the service adds the token without the client's
 * knowledge. */
bool once_is_for_service(const struct command_table *table, const struct bytes *argv, int argc);

/* Returns a queued command that a transaction with a token may not contain, or NULL. The whole
 * transaction runs on one node, and a repeat does not run it again. So its commands must not use
 * the connection of the client. They must not read other shards either, because the stored reply
 * would show changes that may be lost (L1). */
const struct command *once_find_refused_command(const struct transaction *transaction);

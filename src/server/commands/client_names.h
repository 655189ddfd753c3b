/* Names of connections, which clients set with CLIENT SETNAME or HELLO … SETNAME. */
#pragma once

#include "commands/core/call.h"

/* Sets the name of the connection; an empty name removes it. Replies with an error and returns
 * false if the name has spaces, newlines or special characters, which would make CLIENT LIST
 * ambiguous. */
bool client_names_set(struct call *c, struct bytes name);

/* Returns whether the name is valid. Replies with an error if not. */
bool client_names_check(struct call *c, struct bytes name);

/* protected-mode: while the user "default" needs no password, only clients on this machine are
 * served. */
#pragma once

#include "server/session/session.h"

/* The error for the client, as RESP, and the reason for the log. */
extern const char protected_mode_error[], protected_mode_reason[];

bool protected_mode_refuses(const struct sessions *sessions, bool is_on_this_machine);

/* Closes a connection that was accepted while the users were stale, if protected-mode forbids
 * it. */
void protected_mode_apply(struct session *session);

/* Clients with a socket that need a login and have had none yet. Such a client is closed after
 * login-timeout, and earlier if a new connection needs its place among maxclients. So clients
 * without a password cannot keep others out. The front ends limit the buffers of these clients. */
#pragma once

#include "server/session/session.h"

/* To be called for a new session with a socket. Its first login removes it from the list. */
void unauthenticated_add(struct session *session);

/* To be called after the requests of the turn: a login may have waited in the socket while this
 * process was not running. */
void unauthenticated_close_overdue(struct sessions *sessions);

/* Returns whether the loop must wake up for unauthenticated_close_overdue. */
bool unauthenticated_may_time_out(const struct sessions *sessions);

/* Marks the oldest such client for closing. Those of a side port count, too, if it has no
 * password although the data have one. Returns false if there is none. */
MUST_USE bool unauthenticated_close_oldest(struct sessions *sessions);

/* Returns when the oldest such client has connected, in microseconds since boot. UINT64_MAX: there
 * is none, or it has connected in this turn. */
uint64_t unauthenticated_oldest_us(struct sessions *sessions);

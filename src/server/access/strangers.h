/* A stranger is a client with a socket that needs a login and has had none yet. It is closed after
 * login-timeout, and earlier if a new connection needs its place among maxclients. So clients
 * without a password cannot keep others out. The front ends limit the buffers of strangers. */
#pragma once

#include "server/session/session.h"

/* To be called for a new session with a socket. Its first login removes it from the list. */
void strangers_add(struct session *session);

/* To be called after the requests of the turn: a login may have waited in the socket while this
 * process was not running. */
void strangers_close_overdue(struct sessions *sessions);

/* Returns whether the loop must wake up for strangers_close_overdue. */
bool strangers_may_time_out(const struct sessions *sessions);

/* Marks the oldest stranger for closing. Returns false if there is none. */
MUST_USE bool strangers_close_oldest(struct sessions *sessions);

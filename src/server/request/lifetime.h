/* Opens and closes sessions. These functions know all components that keep state for a session. */
#pragma once

#include "server/session/session.h"

struct requests;

/* Creates a session with the user "default". `owner` is stored for the front end. Its requests are
 * not forwarded to other nodes unless the front end calls forwarding_set_mode. */
struct session *session_open(struct requests *requests, struct front_end *front_end, void *owner,
                             struct session_peer peer);

/* Cancels the request of the session, and ends its watches and subscriptions. Returns false if the
 * request cannot be cancelled, because a transaction is never stopped halfway. The session is then
 * an *orphan*: the front end keeps the arguments of the request, and finds the session on its list
 * `closing` when the request is complete. May be called repeatedly. */
MUST_USE bool session_disconnect(struct session *session);

/* Frees a session for which session_disconnect has returned true. */
void session_close(struct session *session);

/* Treats the requests of all orphans as complete. REQUIRES: exec executes nothing any more. */
void sessions_abandon_orphans(struct front_end *front_end);

/* Ends the subscriptions, CLIENT TRACKING and MONITOR. */
void session_stop_pushes(struct session *session);

/* RESET: restores the state of a new session, except for the id. */
void session_reset(struct session *session);

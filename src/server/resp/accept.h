/* Accepts new connections, or refuses them because of maxclients or protected mode. */
#pragma once

#include "net/conn.h"

struct session;
struct server;

/* Creates a client for an accepted connection, or sends an error and closes the connection. Takes
 * ownership of fd. */
void admission_accept(struct server *server, int fd);

/* Begins the TLS handshake of an accepted connection. Takes ownership of fd. At the limit
 * maxclients, closes the connection without an error text, because there is no session yet. */
void admission_accept_tls(struct server *server, int fd);

/* Like admission_accept, for a connection whose handshake is complete. Copies *conn and takes
 * ownership of its session. REQUIRES: the loop does not watch the connection. */
void admission_accept_after_handshake(struct server *server, struct conn *conn);

/* Counts and logs a refused connection. */
void admission_report_refused_connection(struct server *server, const char *why);

/* Closes a connection that was accepted while the users were stale, if protected-mode forbids it.
 */
void admission_apply_protected_mode(struct session *session);

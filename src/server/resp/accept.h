/* Listens for clients, and accepts their connections or refuses them because of maxclients or
 * protected mode. */
#pragma once

#include "base/net/listener.h"
#include "base/net/tls.h"
#include "server/resp/certificate_watch.h"
#include "server/resp/connection.h"
#include "server/resp/handshakes.h"
#include "server/session/server_owner.h"

struct acceptor {
    struct sessions *sessions;
    struct connections *connections;
    struct loop *loop; /* NULL: there are no sockets */
    const struct server_owner *owner;
    struct listeners listeners;     /* for plain connections and the Unix socket */
    struct listeners tls_listeners; /* for connections with TLS */
    struct listeners sentinel_listeners;
    const struct side_port *sentinel_port; /* NULL: there is none */
    bool is_listening;
    struct tls *tls; /* certificates and settings of both ports with TLS; NULL: none was set */
    struct certificate_watch certificates;
    struct handshakes handshakes;
    uint64_t stopping_us; /* the first acceptor_stop_clients, in microseconds since boot; 0: none */
};

/* Borrows both arguments. */
void acceptor_init(struct acceptor *acceptor, struct connections *connections,
                   const struct server_owner *owner);
void acceptor_fini(struct acceptor *acceptor);

/* Opens the listening sockets of the configuration. On failure returns false, and no socket is
 * open; *error has the address and the reason, and is valid as long as the acceptor. */
MUST_USE bool acceptor_listen(struct acceptor *acceptor, const char **error);
void acceptor_close(struct acceptor *acceptor); /* closes the listening sockets, if any */

/* Handles the events of all sockets of clients, and accepts new connections. */
void acceptor_receive(struct acceptor *acceptor, struct net_events events);

/* Creates a client, or sends an error and closes the connection. Copies *conn, and takes its socket
 * and its TLS session. REQUIRES: the loop does not watch the connection. */
void acceptor_add_connection(struct acceptor *acceptor, struct conn *conn,
                             const struct side_port *side_port);

/* For server_close_connections (stopping.c). The caller then writes the output. */
bool acceptor_stop_clients(struct acceptor *acceptor, bool may_wait);

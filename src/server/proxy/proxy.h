/* The front end for requests that other nodes forward to this node as the leader of a shard
 * (router/forward/forward_server.h has the protocol). A *proxy* has the session of one client of
 * another node. So its requests follow the same rules as those of all other clients.
 *
 * No list or number of clients includes these sessions. The origin node has the connection, so only
 * the origin node closes it: for `timeout`, CLIENT KILL, a limit or a deleted user. A proxy ends
 * when router/forward/forward_server.h drops its client. */
#pragma once

#include "server/session/session.h"

struct forward_server;
struct forward_server_client;

struct requests;

struct proxies {
    struct sessions *sessions;
    struct requests *requests;
    struct front_end front_end;
    struct forward_server *forward_server; /* NULL: there are no other nodes */
    struct list gated;                     /* proxies with results that wait at a gate */
    struct list unblocking;                /* proxies whose request is to be unblocked */
    /* Proxies whose origin node does not have the state of the blocked request. */
    struct list blocked;
};

void proxies_init(struct proxies *proxies, struct requests *requests);
/* Borrows it. */
void proxies_set_forward_server(struct proxies *proxies, struct forward_server *forward_server);
void proxies_free(struct proxies *proxies); /* frees all proxies */

/* Ends the proxies whose requests must not be answered any more. To be called in each turn before
 * any request is executed or completed. */
void proxies_end_dropped(struct proxies *proxies);
/* Executes the received requests. */
void proxies_execute_requests(struct proxies *proxies);
/* Sends the results whose log entries are applied, and the states of blocked requests. */
void proxies_send_results(struct proxies *proxies);

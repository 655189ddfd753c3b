/* Executes the requests that other nodes forward to this node as the leader of a shard. Each client
 * of another node is represented by a *proxy*: a client without a socket. So its requests follow
 * the same rules as those of all other clients, such as their order, transactions, permissions and
 * statistics. forward/serving.h has the protocol.
 *
 * Proxies are not on server->clients, and no list or number of clients includes them. The home has
 * the connection, so only the home closes it: for `timeout`, CLIENT KILL, a limit or a deleted
 * user. A proxy ends when forward/serving.h drops its client, and never by session_close_soon. */
#pragma once

#include "net/address.h"
#include "server/session/session.h"

struct serving;
struct serving_client;

struct proxies {
    struct serving *serving; /* NULL: there are no other nodes */
    struct list ending;     /* proxies whose client is disconnected, but whose request still runs */
    struct list gated;      /* proxies with results that wait at a gate */
    struct list unblocking; /* proxies whose request is to be unblocked */
    struct list blocked;    /* proxies whose home does not have the state of the blocked request */
};

struct proxy;

void proxies_init(struct server *server);
void proxies_free(struct server *server); /* frees all proxies */

/* Ends the proxies whose requests must not be answered any more. To be called in each turn before
 * any request is executed or completed. */
void proxies_end_dropped(struct server *server);
/* Executes the received requests. */
void proxies_execute_requests(struct server *server);
/* Sends the results whose log entries are applied, and the states of blocked requests. */
void proxies_send_results(struct server *server);

/* To be called when the proxy has completed a request, while its reply is still open. Takes over
 * the reply. */
void proxy_finish_request(struct session *session, const struct exec_gate *gates, int gate_count);

/* To be called when the request of the proxy is blocked, and its home must have the state of the
 * request (request.block_state). The state depends on the log entry `gate`; index 0: on none. */
void proxy_handle_block(struct session *session, const struct exec_gate *gate);

/* To be called when the input of the proxy contains no further request. If replies are missing,
 * this node has refused the input, for instance because it has a lower proto-max-bulk-len than the
 * home. The error is then the reply. */
void proxy_handle_missing_request(struct session *session);

/* Writes the address of the represented client. */
void proxy_format_address(const struct session *session, char text[static NET_ADDRESS_TEXT_SIZE]);

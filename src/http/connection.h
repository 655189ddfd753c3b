/* One connection of an HTTP server. It has one request at a time. Pipelined requests stay in the
 * socket until the response before them is written.
 *
 *   HANDSHAKE --> IDLE --> READING --> HANDLING --> WRITING --> IDLE, or CLOSED
 *   (with TLS)              |  ^                     |  |
 *                           |  +--- 100 Continue ----+  +--> DRAINING --> CLOSED
 *                           +--- a bad or slow request -->
 *
 * Every state but HANDLING has a deadline. */
#pragma once

#include "base/list.h"
#include "http/parser.h"
#include "http/response.h"
#include "net/conn.h"

struct http_connection;
struct tls;

/* Handles a request. It calls http_respond exactly once, now or later; the connection and the
 * request are valid until then, even if the client disconnects. */
typedef void http_handler_fn(void *context, struct http_connection *connection,
                             const struct http_request *request);

struct http_limits {
    size_t connections_max;
    size_t body_max; /* of a request, in bytes */
    uint64_t
        request_us; /* from the first byte of a request to its last; for HANDSHAKE and DRAINING */
    uint64_t write_us; /* without any progress of a response */
    uint64_t idle_us;  /* before and between requests */
};

/* ---- for handlers ---- */

/* Takes the content of *body, and begins to write the response. For the method HEAD, the body is
 * left out. No handler is called before this function returns. */
void http_respond(struct http_connection *connection, struct http_response response,
                  struct buf *body);

/* Like http_respond, with one line of plain text as the body. */
void http_respond_text(struct http_connection *connection, struct http_response response,
                       const char *format, ...) PRINTF_LIKE(3, 4);

/* `notify` is called once if the client disconnects or ends its input before the response. */
void http_watch_hangup(struct http_connection *connection, void (*notify)(void *state),
                       void *state);

/* Returns the socket, for its addresses and its certificate. Its fd is -1 if it has broken. */
const struct conn *http_connection_socket(const struct http_connection *connection);

/* ---- for http/server.c ---- */

enum { HTTP_SOURCE_CONNECTION = 1, HTTP_SOURCE_LISTENER, HTTP_SOURCE_TIMER };

/* Plain data: only http/ changes it. */
struct http_counters {
    uint64_t connections; /* open now */
    uint64_t requests;    /* complete and valid */
    uint64_t bad_requests;
    uint64_t dropped; /* connections closed for a failed handshake, slowness or connections_max */
};

struct http_connections {
    struct loop *loop;
    struct http_limits limits;
    struct tls *tls;     /* for new connections; NULL: plain HTTP */
    const char *headers; /* lines for every response */
    http_handler_fn *handle;
    void *context;
    uint64_t now_us;  /* in microseconds since boot */
    struct list open; /* ordered by their last change of state */
    struct list closed;
    struct http_counters counters;
};

/* Takes fd. At connections_max, closes a connection that has waited long for its client.
 * If all connections wait for handlers, closes the new one. */
void http_connections_add(struct http_connections *connections, int fd);

void http_connection_handle_event(struct net_source *source, uint32_t what);

/* O(connections). */
void http_connections_close_overdue(struct http_connections *connections);

/* REQUIRES: no connection waits for a handler. */
void http_connections_close_all(struct http_connections *connections);

/* Call this when no event of a closed connection can be used any more. */
void http_connections_free_closed(struct http_connections *connections);

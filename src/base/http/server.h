/* An HTTP/1.1 server on one port: listeners, TLS, limits and routes.
 *
 * The server has an event poll of its own, with its sockets and its timer. The owner watches only
 * one descriptor, and calls http_server_serve when it is readable. So a server without work costs
 * its owner nothing, and it can be passed to another thread. Only one thread may use it at a
 * time. */
#pragma once

#include "base/http/connection.h"
#include "base/net/listener.h"

/* Descriptors that a server needs besides its connections. */
enum { HTTP_OWN_DESCRIPTORS = LISTENERS_MAX + 4 };

/* The first route whose path matches decides. So a path has one method. */
struct http_route {
    const char *method; /* "GET" includes HEAD; NULL: any method */
    const char *path;   /* a pattern of base/util/glob.h; NULL ends an array of routes */
    http_handler_fn *handle;
};

struct http_options { /* all pointers are borrowed */
    const struct http_route *routes;
    struct http_owner owner;
    http_screen_fn *screen;            /* NULL: all bodies are received */
    http_refusal_fn *format_refusal;   /* NULL: refusals are plain text */
    struct http_body_rules body_rules; /* all NULL: limits.body_max holds for all requests */
    void *context;                     /* of the handlers and of the functions above */
    const char *headers;               /* lines for every response, each with CR LF */
    struct http_limits limits;
};

struct http_server;

/* Returns NULL if the kernel refuses a descriptor. */
MUST_USE struct http_server *http_server_new(const struct http_options *options);

/* REQUIRES: every request has its response. NULL is legal. */
void http_server_free(struct http_server *server);

/* Replaces the listeners, unless they have these addresses and this port; connections are kept. On
 * failure there are no listeners, and `error` has the address and the reason. Not for handlers. */
MUST_USE bool http_server_listen(struct http_server *server, struct listen_options options,
                                 struct buf *error);

void http_server_close_listeners(struct http_server *server); /* not for handlers */

/* New connections use TLS with these settings. Takes `tls`. */
void http_server_use_tls(struct http_server *server, struct tls *tls);

/* Shortens each time limit of the connections without http_note_login to this one; 0: none. */
void http_server_set_login_timeout(struct http_server *server, uint64_t timeout_us);

/* Returns the descriptor that is readable while http_server_serve has work. */
int http_server_fd(const struct http_server *server);

/* Handles a limited number of events, calls handlers, and closes overdue connections. Never blocks.
 * now_us: in microseconds since boot. */
void http_server_serve(struct http_server *server, uint64_t now_us);

const struct http_counters *http_server_counters(const struct http_server *server);
void http_server_reset_counters(struct http_server *server);

/* The row of a port that translates another protocol into commands (gateway_session.h).
 * node/ports.c lists all such rows. The port stops listening when the node begins to stop. */
#pragma once

#include "base/http/port.h"

struct server;
struct worker;

/* What a port may use. */
struct gateway_context {
    const struct config *config;
    struct log *log;
    struct server *server;
    struct worker *worker; /* for work that would delay the loop */
};

struct gateway_kind {
    const struct http_port_kind *port;
    /* Creates the component, and returns its open port. Borrows the members of the context. On
     * failure returns NULL, and `error` has the reason in one line. */
    struct http_port *(*open)(const struct gateway_context *context, struct buf *error);
    void (*close)(struct http_port *port); /* frees the component, after server_free */
};

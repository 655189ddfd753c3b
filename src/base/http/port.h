/* A port that speaks HTTP: a server that follows the directives of the node, with its certificates
 * and its metrics. The component that has the routes describes its port by a constant row. */
#pragma once

#include "base/config/config.h"
#include "base/http/server.h"
#include "base/metrics/metrics.h"

struct http_port_kind {
    const char *component;    /* begins a log line */
    const char *directive;    /* that sets the number of the port */
    size_t number_at, tls_at; /* offsets in struct config, of an int64_t and of a bool */
    /* How many descriptors the port needs, besides connections that maxclients limits. */
    uint64_t descriptors;
    bool has_sessions; /* Each connection has a session, to which login-timeout applies. */
    /* Reads the files of the tls directives. Returns NULL with an error if one is invalid. */
    struct tls *(*load_certificates)(const struct config *config, struct buf *error);
    struct metric_table metrics; /* HTTP_PORT_METRICS */
};

/* The rows describe struct http_counters. */
#define HTTP_PORT_METRICS(rows_)                                                                   \
    {                                                                                              \
        .section = SECTION_STATS, .rows = (rows_), .collect = http_port_collect_metrics,           \
        .reset = http_port_reset_metrics                                                           \
    }
void http_port_collect_metrics(void *server, struct metric_output *out);
void http_port_reset_metrics(void *server);

/* The component embeds this struct, sets the first three fields, and the others to zero. */
struct http_port {
    const struct http_port_kind *kind;
    const struct config *config;
    struct log *log;
    struct http_server *server;
    struct net_source source; /* in the loop of the node, for all sockets of the port */
    struct tls *loaded;       /* between the two steps of new certificates */
    bool is_stopping;
};

/* Returns the number of the port; 0: the configuration has no such port. */
uint16_t http_port_number(const struct http_port_kind *kind, const struct config *config);

/* Creates the server, and listens on the addresses of `bind`. Returns false with an error.
 * http_port_close is legal in both cases. REQUIRES: the number is not 0. */
MUST_USE bool http_port_open(struct http_port *port, const struct http_options *options,
                             struct buf *error);
void http_port_close(struct http_port *port);

/* Adds the metrics, and lets the loop watch port->source, which gets this kind. The loop calls
 * http_port_serve for its events, before it reads the clock of the turn (L9). */
void http_port_attach(struct http_port *port, struct metrics *metrics, struct loop *loop, int kind);
void http_port_serve(struct http_port *port);

/* Moves the listeners to the present addresses of `bind`, and logs a failure. */
void http_port_apply_config(struct http_port *port);

/* Closes the listeners for good. The connections remain. */
void http_port_stop_listening(struct http_port *port);

/* http_port_load_certificates reads the files, if the port has TLS, and returns false with an error
 * if one is invalid. http_port_finish_certificates then uses or frees what was read. */
MUST_USE bool http_port_load_certificates(struct http_port *port, struct buf *error);
void http_port_finish_certificates(struct http_port *port, bool are_accepted);

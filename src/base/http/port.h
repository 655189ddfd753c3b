/* Connects an HTTP server to the configuration and the metrics of a node. */
#pragma once

#include "base/http/server.h"

struct config;
struct log;
struct metric_output;

/* Plain data: the present settings of a port. All pointers are borrowed. */
struct http_port {
    const char *component; /* begins a log line */
    const char *directive; /* that sets `number` */
    uint16_t number;
    const struct config *config;
    /* Returns NULL with an error if a file is invalid. NULL: the port has no TLS. */
    struct tls *(*load_certificates)(const struct config *config, struct buf *error);
};

/* Creates a server that listens on the addresses of `bind`. Returns NULL with an error. */
MUST_USE struct http_server *http_port_open(struct http_port port,
                                            const struct http_options *options, struct buf *error);

/* Moves the listeners to the present addresses of `bind`, and logs a failure. */
void http_port_apply_config(struct http_port port, struct http_server *server, struct log *log);

/* The functions of a metric_table whose context is a server, and whose rows describe struct
 * http_counters. */
void http_port_collect_metrics(void *server, struct metric_output *out);
void http_port_reset_metrics(void *server);

#include "base/http/port.h"

#include "base/net/tls.h"
#include "base/os/clock.h"
#include "base/util/log.h"

uint16_t http_port_number(const struct http_port_kind *kind, const struct config *config)
{
    int64_t number;
    memcpy(&number, (const char *)config + kind->number_at, sizeof(number));
    return (uint16_t)number;
}

static bool has_tls(const struct http_port *port)
{
    return *(const bool *)((const char *)port->config + port->kind->tls_at);
}

static bool listen_on_bind(const struct http_port *port, struct buf *error)
{
    const struct config *config = port->config;
    struct listen_options options = {.addresses = (const char *const *)config->bind.items,
                                     .address_count = config->bind.count,
                                     .port = http_port_number(port->kind, config),
                                     .backlog = (int)config->tcp_backlog};
    return http_server_listen(port->server, options, error);
}

static void apply_login_timeout(const struct http_port *port)
{
    if (!port->kind->has_sessions)
        http_server_set_login_timeout(port->server,
                                      (uint64_t)port->config->login_timeout_s * 1000000);
}

bool http_port_open(struct http_port *port, const struct http_options *options, struct buf *error)
{
    uint16_t number = http_port_number(port->kind, port->config);
    ASSERT(number != 0);
    port->server = http_server_new(options);
    if (port->server == NULL) {
        buf_append_string(error, "the kernel refused to create an epoll or timer descriptor");
        return false;
    }
    if (!http_port_load_certificates(port, error))
        return false;
    http_port_finish_certificates(port, true);
    apply_login_timeout(port);
    if (!listen_on_bind(port, error))
        return false;
    log_write(port->log, LOG_LEVEL_NOTICE, "%s: listening on port %u%s", port->kind->component,
              number, has_tls(port) ? " with TLS" : "");
    return true;
}

void http_port_close(struct http_port *port)
{
    http_server_free(port->server);
    port->server = NULL;
}

void http_port_attach(struct http_port *port, struct metrics *metrics, struct loop *loop, int kind)
{
    metrics_add(metrics, &port->kind->metrics, port->server);
    port->source =
        (struct net_source){.fd = http_server_fd(port->server), .kind = kind, .what = NET_READABLE};
    bool is_watched = loop_add(loop, &port->source);
    ASSERT(is_watched); /* The loop has few descriptors at the start. */
}

void http_port_serve(struct http_port *port)
{
    http_server_serve(port->server, clock_boot_us());
}

void http_port_apply_config(struct http_port *port)
{
    struct buf error = {0};
    apply_login_timeout(port);
    if (!port->is_stopping && !listen_on_bind(port, &error))
        log_write(port->log, LOG_LEVEL_WARNING,
                  "%s: %s accepts no new connections: %.*s. Change bind with CONFIG SET",
                  port->kind->component, port->kind->directive, (int)error.size,
                  (const char *)error.data);
    buf_free(&error);
}

void http_port_stop_listening(struct http_port *port)
{
    if (!port->is_stopping)
        http_server_close_listeners(port->server);
    port->is_stopping = true;
}

bool http_port_load_certificates(struct http_port *port, struct buf *error)
{
    ASSERT(port->loaded == NULL);
    if (has_tls(port))
        port->loaded = port->kind->load_certificates(port->config, error);
    return port->loaded != NULL || !has_tls(port);
}

void http_port_finish_certificates(struct http_port *port, bool are_accepted)
{
    if (are_accepted && port->loaded != NULL)
        http_server_use_tls(port->server, port->loaded);
    else
        tls_free(port->loaded);
    port->loaded = NULL;
}

void http_port_collect_metrics(void *server, struct metric_output *out)
{
    metrics_put(out, http_server_counters(server));
}

void http_port_reset_metrics(void *server)
{
    http_server_reset_counters(server);
}

#include "base/http/port.h"

#include "base/util/log.h"
#include "base/config/config.h"
#include "base/metrics/metrics.h"

static bool use_certificates(struct http_port port, struct http_server *server, struct buf *error)
{
    if (port.load_certificates == NULL)
        return true;
    struct tls *tls = port.load_certificates(port.config, error);
    if (tls != NULL)
        http_server_use_tls(server, tls);
    return tls != NULL;
}

static bool listen_on_bind(struct http_port port, struct http_server *server, struct buf *error)
{
    const struct config *config = port.config;
    struct listen_options options = {.addresses = (const char *const *)config->bind.items,
                                     .address_count = config->bind.count,
                                     .port = port.number,
                                     .backlog = (int)config->tcp_backlog};
    return http_server_listen(server, options, error);
}

struct http_server *http_port_open(struct http_port port, const struct http_options *options,
                                   struct buf *error)
{
    struct http_server *server = http_server_new(options);
    if (server == NULL) {
        buf_append_string(error, "the kernel refused to create an epoll or timer descriptor");
        return NULL;
    }
    if (use_certificates(port, server, error) && listen_on_bind(port, server, error))
        return server;
    http_server_free(server);
    return NULL;
}

void http_port_apply_config(struct http_port port, struct http_server *server, struct log *log)
{
    struct buf error = {0};
    if (!listen_on_bind(port, server, &error))
        log_write(log, LOG_LEVEL_WARNING,
                  "%s: %s accepts no new connections: %.*s. Change bind with CONFIG SET",
                  port.component, port.directive, (int)error.size, (const char *)error.data);
    buf_free(&error);
}

void http_port_collect_metrics(void *server, struct metric_output *out)
{
    metrics_put(out, http_server_counters(server));
}

void http_port_reset_metrics(void *server)
{
    http_server_reset_counters(server);
}

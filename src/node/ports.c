#include "node/ports.h"

#include "base/util/mem.h"
#include "base/net/tls.h"
#include "ops/sentinel/sentinel.h"
#include "server/sqs/sqs.h"

/* What the loop and CONFIG SET need of a port that speaks HTTP. */
struct http_port {
    struct net_source source; /* stands for all its sockets */
    struct tls *loaded;       /* between the two steps of new certificates */
};

struct ports {
    const struct config *config;
    struct web *web;           /* NULL: there is no http-port */
    struct sentinel *sentinel; /* NULL: there is no sentinel-port */
    struct sqs *sqs;           /* NULL: there is no sqs-port */
    struct http_port web_port, sqs_port;
    bool has_sockets;
    bool is_attached; /* Before, another thread uses `web`. */
};

uint64_t ports_count_descriptors(const struct config *config)
{
    return (config->sentinel_port == 0 ? 0 : config->bind.count + 1) +
           web_count_descriptors(config) + sqs_count_descriptors(config);
}

struct ports *ports_open(const struct config *config, struct log *log, bool has_sockets,
                         struct buf *error)
{
    if (!sentinel_check_config(config, error))
        return NULL;
    bool has_web = has_sockets && config->http_port != 0;
    struct web *web = has_web ? web_open(config, log, error) : NULL;
    if (has_web && web == NULL)
        return NULL;
    struct ports *ports = mem_alloc(sizeof(*ports));
    *ports = (struct ports){.config = config, .web = web, .has_sockets = has_sockets};
    return ports;
}

void ports_set_start_phase(struct ports *ports, const char *phase)
{
    web_set_start_phase(ports->web, phase);
}

bool ports_connect(struct ports *ports, const struct cluster_state *cluster, struct server *server,
                   struct rpc *rpc, uint64_t seed, struct buf *error)
{
    ports->sentinel = sentinel_new(cluster, server, rpc, seed);
    if (!ports->has_sockets || ports->config->sqs_port == 0)
        return true;
    struct sqs_options options = {.config = ports->config, .log = cluster->log, .server = server};
    ports->sqs = sqs_open(&options, error);
    return ports->sqs != NULL;
}

const struct sentinel *ports_sentinel(const struct ports *ports)
{
    return ports->sentinel;
}

static void watch_port(struct http_port *port, int fd, struct loop *loop, int kind)
{
    port->source = (struct net_source){.fd = fd, .kind = kind, .what = NET_READABLE};
    bool is_watched = loop_add(loop, &port->source);
    ASSERT(is_watched); /* The loop has few descriptors at the start. */
}

void ports_attach(struct ports *ports, const struct web_node *node, struct loop *loop, int kind)
{
    if (ports->web != NULL)
        watch_port(&ports->web_port, web_attach(ports->web, node), loop, kind);
    if (ports->sqs != NULL)
        watch_port(&ports->sqs_port, sqs_attach(ports->sqs, node->metrics), loop, kind);
    ports->is_attached = true;
}

void ports_serve(struct ports *ports, struct net_events events)
{
    for (size_t i = 0; i < events.count; i++) {
        if (events.events[i].source == &ports->web_port.source)
            web_serve(ports->web);
        else if (events.events[i].source == &ports->sqs_port.source)
            sqs_serve(ports->sqs);
    }
}

void ports_update(struct ports *ports, bool is_stopping)
{
    sentinel_update(ports->sentinel, is_stopping);
    if (is_stopping && ports->sqs != NULL)
        sqs_stop_listening(ports->sqs);
}

void ports_apply_config(struct ports *ports)
{
    if (!ports->is_attached)
        return;
    web_apply_config(ports->web);
    if (ports->sqs != NULL)
        sqs_apply_config(ports->sqs);
}

bool ports_load_certificates(struct ports *ports, struct buf *error)
{
    const struct config *config = ports->config;
    if (ports->web != NULL && config->http_tls &&
        (ports->web_port.loaded = web_load_certificates(config, error)) == NULL)
        return false;
    return ports->sqs == NULL || !config->sqs_tls ||
           (ports->sqs_port.loaded = sqs_load_certificates(config, error)) != NULL;
}

/* Returns the loaded certificates if they are accepted. Otherwise frees them, and returns NULL. */
static struct tls *take_certificates(struct http_port *port, bool are_accepted)
{
    struct tls *tls = port->loaded;
    port->loaded = NULL;
    if (are_accepted)
        return tls;
    tls_free(tls);
    return NULL;
}

void ports_finish_certificates(struct ports *ports, bool are_accepted)
{
    struct tls *tls = take_certificates(&ports->web_port, are_accepted);
    if (tls != NULL)
        web_use_certificates(ports->web, tls);
    tls = take_certificates(&ports->sqs_port, are_accepted);
    if (tls != NULL)
        sqs_use_certificates(ports->sqs, tls);
}

void ports_detach(struct ports *ports)
{
    if (ports->is_attached)
        web_detach(ports->web);
    ports->is_attached = false;
}

void ports_disconnect(struct ports *ports)
{
    sentinel_free(ports->sentinel);
    sqs_close(ports->sqs);
    ports->sentinel = NULL;
    ports->sqs = NULL;
}

void ports_close(struct ports *ports)
{
    web_close(ports->web);
    mem_free(ports);
}

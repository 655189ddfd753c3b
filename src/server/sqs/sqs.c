#include "server/sqs/sqs.h"

#include "base/util/mem.h"
#include "base/http/port.h"
#include "base/metrics/metrics.h"
#include "base/os/clock.h"
#include "base/os/random.h"
#include "server/resp/tls_settings.h"
#include "server/server.h"
#include "server/session/session.h"
#include "server/sqs/internal.h"

void sqs_serve(struct sqs *sqs)
{
    http_server_serve(sqs->http, clock_boot_us());
}

/* ---- configuration ---- */

uint64_t sqs_count_descriptors(const struct config *config)
{
    return config->sqs_port == 0 ? 0 : HTTP_OWN_DESCRIPTORS;
}

struct tls *sqs_load_certificates(const struct config *config, struct buf *error)
{
    struct tls_options options = tls_settings_for_clients(config);
    return tls_new_for_clients(&options, error);
}

void sqs_use_certificates(struct sqs *sqs, struct tls *tls)
{
    http_server_use_tls(sqs->http, tls);
}

static struct http_port describe_port(const struct config *config)
{
    return (struct http_port){.component = "SQS",
                              .directive = "sqs-port",
                              .number = (uint16_t)config->sqs_port,
                              .config = config,
                              .load_certificates = config->sqs_tls ? sqs_load_certificates : NULL};
}

void sqs_apply_config(struct sqs *sqs)
{
    if (!sqs->is_stopping)
        http_port_apply_config(describe_port(sqs->config), sqs->http, sqs->log);
}

void sqs_stop_listening(struct sqs *sqs)
{
    if (!sqs->is_stopping)
        http_server_close_listeners(sqs->http);
    sqs->is_stopping = true;
}

/* ---- metrics ---- */

#define AT(member) METRIC_AT(struct http_counters, member)
static const struct metric rows[] = {
    {"sqs_connections", METRIC_GAUGE, UNIT_COUNT, AT(connections), "Open connections of sqs-port."},
    {"sqs_body_memory", METRIC_GAUGE, UNIT_BYTES, AT(memory),
     "The bodies of the requests and responses that are under way on sqs-port."},
    {"sqs_requests", METRIC_COUNTER, UNIT_COUNT, AT(requests), "Valid HTTP requests on sqs-port."},
    {"sqs_bad_requests", METRIC_COUNTER, UNIT_COUNT, AT(bad_requests),
     "Requests on sqs-port that were not valid HTTP, or too large."},
    {"sqs_dropped_connections", METRIC_COUNTER, UNIT_COUNT, AT(dropped),
     "Connections of sqs-port that were too slow or exceeded a limit, or whose TLS handshake has "
     "failed."},
    {0},
};
#undef AT

int sqs_attach(struct sqs *sqs, struct metrics *metrics)
{
    static const struct metric_table table = {.section = SECTION_STATS,
                                              .rows = rows,
                                              .collect = http_port_collect_metrics,
                                              .reset = http_port_reset_metrics};
    metrics_add(metrics, &table, sqs->http);
    return http_server_fd(sqs->http);
}

/* ---- start and end ---- */

static bool open_server(struct sqs *sqs, struct buf *error)
{
    enum { SECOND_US = 1000 * 1000 };
    static const struct http_route routes[] = {{NULL, "*", sqs_handle_request}, {0}};
    if (sqs->config->port == 0 && !sqs->config->sqs_tls) {
        buf_append_string(error, "needs sqs-tls yes, because this server has no port without TLS "
                                 "for its clients (port 0)");
        return false;
    }
    const struct http_options options = {
        .routes = routes,
        .owner = sqs_connection_functions,
        .context = sqs,
        .headers = "",
        .limits = {.connections_max = SIZE_MAX, /* The owner applies maxclients. */
                   .body_max = SQS_BODY_MAX,
                   .request_us = 30 * SECOND_US,
                   .write_us = 30 * SECOND_US,
                   .idle_us = 120 * SECOND_US, /* longer than SDKs keep an idle connection */
                   .memory_max = SQS_MEMORY_MAX},
    };
    sqs->http = http_port_open(describe_port(sqs->config), &options, error);
    return sqs->http != NULL;
}

/* A command that rename-command has removed keeps its name here, so requests get its error. */
static struct bytes find_name(const struct server *server, struct bytes declared)
{
    struct bytes name = command_table_present_name(server_sessions(server)->table, declared);
    return name.size > 0 ? name : declared;
}

struct sqs *sqs_open(const struct sqs_options *options, struct buf *error)
{
    const struct config *config = options->config;
    ASSERT(config->sqs_port != 0);
    /* Any client can compute this seed from the id of a request, so nothing else may use it. */
    uint64_t seed;
    random_fill(&seed, sizeof(seed));
    struct sqs *sqs = mem_alloc(sizeof(*sqs));
    *sqs = (struct sqs){.config = config,
                        .log = options->log,
                        .server = options->server,
                        .once_name = find_name(options->server, BYTES_LITERAL("once")),
                        .sqs_name = find_name(options->server, BYTES_LITERAL("sqs")),
                        .prng = prng_init(seed),
                        .verifier = sqs_verifier_new()};
    struct buf why = {0};
    if (open_server(sqs, &why)) {
        log_write(sqs->log, LOG_LEVEL_NOTICE, "SQS: listening on port %lld%s",
                  (long long)config->sqs_port, config->sqs_tls ? " with TLS" : "");
        return sqs;
    }
    buf_printf(error, "sqs-port: %.*s", (int)why.size, (const char *)why.data);
    buf_free(&why);
    sqs_close(sqs);
    return NULL;
}

void sqs_close(struct sqs *sqs)
{
    if (sqs == NULL)
        return;
    http_server_free(sqs->http);
    sqs_verifier_free(sqs->verifier);
    sqs_document_free(&sqs->document);
    buf_free(&sqs->token_source);
    mem_free(sqs);
}

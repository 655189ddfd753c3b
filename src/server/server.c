/* Creates and frees the server, and executes the phases of a turn (server.h). Also has the
 * functions for clients without a socket. Each phase visits only the clients that have work to
 * do. */
#include "base/mem.h"
#include "exec/records/owner.h"
#include "net/listener.h"
#include "server/request/command_stats.h"
#include "server/request/settings.h"
#include "server/resp/accept.h"
#include "server/resp/requests.h"
#include "server/request/run.h"
#include "server/state.h"
#include "server/resp/tls_settings.h"
#include "server/commands/transaction_commands.h"

enum {
    ACCEPTS_PER_TURN = 128,
    /* If there was no other work for this time, the clients are expected to only write. */
    ONLY_WRITES_US = 100 * 1000,
    /* The event loop can execute further requests while the log's thread syncs those of the turn.
     * This saves more time than the thread switches cost if a turn has more requests than this. */
    FEW_WRITES_MAX = 64,
};

static void init_lists(struct server *server)
{
    list_init(&server->clients);
    list_init(&server->gated);
    list_init(&server->handshakes.all);
    list_init(&server->handshakes.ready_to_begin);
    list_init(&server->handshakes.ready_to_continue);
}

static void apply_settings(void *server)
{
    server_apply_changed_config(server);
}

static void connect_records(struct server *server, struct rpc *rpc)
{
    struct record_owner *owner = exec_record_owner(server->exec);
    record_confirmation_connect(record_owner_confirmation(owner), rpc);
    pause_init(&server->pause, server->exec, &server->waits);
    server->settings =
        settings_new(&(struct settings_options){.config = server->config,
                                                .log = server->log,
                                                .owner = owner,
                                                .records = exec_records(server->exec),
                                                .changed = apply_settings,
                                                .context = server});
}

struct server *server_new(const struct server_options *options)
{
    struct server *server = mem_zero(sizeof(*server));
    server->config = options->config;
    server->table = options->table;
    server->exec = options->exec;
    server->log = options->log;
    server->metrics = options->metrics;
    server->owner = options->owner;
    server->loop = options->loop;
    server->stopwatch.measure_us = options->measure_us;
    listeners_init_empty(&server->listeners);
    listeners_init_empty(&server->tls_listeners);
    init_lists(server);
    waits_init(&server->waits);
    connections_init(&server->connections, server, options->loop);
    stats_init(&server->stats);
    slowlog_init(&server->slowlog);
    slowlog_init(&server->large_requests);
    slowlog_init(&server->large_replies);
    pubsub_init(server, options->rpc, options->seed);
    script_kills_init(server, options->rpc);
    connect_records(server, options->rpc);
    users_init(server);
    proxies_init(server);
    list_init(&server->monitors);
    tracking_init(server, ~options->seed);
    server_apply_config(server);
    command_stats_init(server);
    return server;
}

static void close_listeners(struct server *server, struct listeners *listeners)
{
    for (size_t i = 0; i < listeners->count; i++)
        loop_remove(server->loop, &listeners->all[i].source);
    listeners_close(listeners);
}

void server_stop_listening(struct server *server)
{
    if (!server->is_listening)
        return;
    close_listeners(server, &server->listeners);
    close_listeners(server, &server->tls_listeners);
    server->is_listening = false;
}

void server_free(struct server *server)
{
    if (server == NULL)
        return;
    server_stop_listening(server);
    connections_fini(&server->connections);
    proxies_free(server);
    handshakes_close_all(server);
    tls_free(server->tls);
    pubsub_fini(server);
    tracking_fini(server);
    users_fini(server);
    settings_free(server->settings);
    hash_index_fini(&server->clients_by_id);
    stats_fini(&server->stats);
    slowlog_fini(&server->slowlog);
    slowlog_fini(&server->large_requests);
    slowlog_fini(&server->large_replies);
    buf_pool_free(&server->pool);
    mem_free(server);
}

void server_apply_config(struct server *server)
{
    users_apply_requirepass(server);
}

void server_apply_changed_config(struct server *server)
{
    server_apply_config(server);
    if (server->config_fn != NULL)
        server->config_fn(server->config_ctx);
}

bool server_load_users(struct server *server, struct buf *error)
{
    return users_create_configured(server, error);
}

bool server_load_certificates(struct server *server, struct buf *error)
{
    return tls_settings_load(server, error);
}

/* Starts the threads of io-threads. The loop is one of them, so no other is needed for 1. */
static bool start_io_threads(struct server *server, const char **error)
{
    int count = (int)server->config->io_threads - 1;
    if (count == 0 || server->connections.io != NULL)
        return true;
    server->connections.io = io_threads_new(count);
    if (server->connections.io != NULL &&
        loop_add(server->loop, io_threads_wake_source(server->connections.io, SOURCE_IO_THREADS)))
        return true;
    *error = "io-threads: the process has too few file descriptors (ulimit -n)";
    return false;
}

/* Opens and watches a group of listeners. On failure returns false, and *error has the reason. */
static bool open_listeners(struct server *server, struct listeners *listeners,
                           const struct listen_options *options, const char **error)
{
    *error = listeners->error;
    if (!listeners_open(listeners, options))
        return false;
    for (size_t i = 0; i < listeners->count; i++) {
        bool is_watched = loop_add(server->loop, &listeners->all[i].source);
        /* This cannot fail: the sockets are new, and the configuration limits their number. */
        ASSERT(is_watched);
    }
    return true;
}

bool server_listen(struct server *server, const char **error)
{
    ASSERT(server->loop != NULL && !server->is_listening);
    const struct config *config = server->config;
    struct listen_options options = {
        .addresses = (const char *const *)config->bind.items,
        .address_count = config->bind.count,
        .port = (uint16_t)config->port,
        .backlog = (int)config->tcp_backlog,
        .unix_path = config->unixsocket,
        .unix_mode = (uint32_t)config->unixsocketperm,
        .kind = SOURCE_LISTENER,
    };
    struct listen_options tls_options = options;
    tls_options.port = (uint16_t)config->tls_port;
    tls_options.unix_path = NULL;
    tls_options.kind = SOURCE_TLS_LISTENER;
    ASSERT(config->tls_port == 0 || server->tls != NULL);
    if (config->port == 0 && config->tls_port == 0 && config->unixsocket[0] == '\0') {
        *error = "port, tls-port and unixsocket are not set, so no client could connect";
        return false;
    }
    if (!start_io_threads(server, error) ||
        !open_listeners(server, &server->listeners, &options, error))
        return false;
    server->is_listening = open_listeners(server, &server->tls_listeners, &tls_options, error);
    if (!server->is_listening)
        close_listeners(server, &server->listeners);
    return server->is_listening;
}

bool server_reopen_listeners(struct server *server, const char **error)
{
    server_stop_listening(server);
    return server_listen(server, error);
}

/* Accepts the next connection. Returns false if none is waiting, or if accepting has failed. */
static bool accept_connection(struct server *server, struct listeners *listeners,
                              struct listener *listener, int *fd)
{
    enum listener_err err = listeners_accept(listeners, listener, fd);
    if (err == LISTENER_NO_FDS)
        admission_report_refused_connection(server,
                                            "the process has no free file descriptor; increase the "
                                            "limit of open files (ulimit -n)");
    return err == LISTENER_OK;
}

static void accept_connections(struct server *server, struct listener *listener)
{
    int fd;
    for (int i = 0;
         i < ACCEPTS_PER_TURN && accept_connection(server, &server->listeners, listener, &fd); i++)
        admission_accept(server, fd);
}

static void accept_tls_connections(struct server *server, struct listener *listener)
{
    int fd;
    int limit = handshakes_accept_limit(server);
    for (int i = 0; i < limit && accept_connection(server, &server->tls_listeners, listener, &fd);
         i++)
        admission_accept_tls(server, fd);
    handshakes_update_listeners(server);
}

/* Handles what the I/O threads have reported. */
static void handle_reports(struct server *server)
{
    struct io_report report;
    while (io_threads_next_report(server->connections.io, &report))
        connection_handle_report(report.connection, report.events);
}

/* Reads from the clients, frees closed clients, and then accepts new connections. In this order,
 * closed connections do not count for maxclients. The events of listeners are collected first,
 * because freeing a client also frees its event source, and `events` must not be read after
 * that. */
void server_receive(struct server *server, struct net_events events)
{
    struct listener *callers[2 * LISTENERS_MAX];
    size_t caller_count = 0;
    bool has_reports = false;
    for (size_t i = 0; i < events.count; i++) {
        struct net_source *source = events.events[i].source;
        if (source->kind == SOURCE_CLIENT)
            connection_handle_event(CONTAINER_OF(source, struct connection, conn.source),
                                    events.events[i].what);
        else if (source->kind == SOURCE_HANDSHAKE)
            handshakes_handle_event(server, source);
        else if (source->kind == SOURCE_IO_THREADS)
            has_reports = true;
        else if (source->kind == SOURCE_LISTENER || source->kind == SOURCE_TLS_LISTENER)
            callers[caller_count++] = CONTAINER_OF(source, struct listener, source);
    }
    if (has_reports)
        handle_reports(server);
    handshakes_continue(server);
    connections_close_marked(&server->connections);
    for (size_t i = 0; i < caller_count; i++) {
        if (callers[i]->source.kind == SOURCE_TLS_LISTENER)
            accept_tls_connections(server, callers[i]);
        else
            accept_connections(server, callers[i]);
    }
    connections_close_marked(&server->connections);
}

static void complete_finished_requests(struct server *server)
{
    for (;;) {
        struct request *request = exec_next_finished_request(server->exec);
        if (request == NULL)
            return;
        session_complete_request(request->session);
    }
}

void server_execute(struct server *server, struct turn_time now)
{
    ASSERT(now.boot_us >= server->now.boot_us);
    server->now = now;
    server->pubsub.exchange.now_us = now.boot_us;
    server->gated_in_turn = 0;
    (void)stopwatch_lap_us(&server->stopwatch); /* the first command starts now */
    exec_apply_records(server->exec);
    stale_users_update(server);
    pause_update(&server->pause, now, server->stale_users.are_stale);
    if (settings_are_local(server->settings) && !exec_is_single_node(server->exec))
        settings_share(server->settings, now.boot_us);
    handshakes_close_overdue(server);
    server_run_maintenance(server);
    proxies_end_dropped(server);
    forwarding_handle_answers(server);
    complete_finished_requests(server);
    proxies_execute_requests(server);
    connections_execute(&server->connections);
    complete_finished_requests(server); /* requests that waited for a key, which has just changed */
    proxies_execute_requests(server);   /* the next requests of these clients */
    connections_close_marked(&server->connections);
    pubsub_send_to_nodes(server);
}

static void check_gates(struct session *session)
{
    struct output *output = &session->output;
    bool has_changed = output_check_gates(output, session->server->exec);
    if (output->failed_write != OUTPUT_NO_FAILURE)
        order_note_failed_write(session, output->failed_write == OUTPUT_MUTED_FAILURE);
    output->failed_write = OUTPUT_NO_FAILURE;
    if (session->is_closing_soon)
        return;
    if (has_changed)
        session_handle_output_change(session);
    if (output->unsent_repeats > 0)
        forwarding_repeat_requests(session);
    if (!output_is_gated(output))
        forwarding_release(session);
}

void server_handle_applied_entries(struct server *server)
{
    server->needs_turn = false;
    if (!list_is_empty(&server->waits.all))
        exec_apply_records(server->exec); /* A request may wait for a change that is applied now. */
    tracking_send_broadcasts(server);
    waits_check(&server->waits, server->now.boot_us);
    pubsub_handle_applied_entries(server);
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &server->gated)
    {
        check_gates(CONTAINER_OF(node, struct session, gate_link));
    }
    proxies_send_results(server);
    forwarding_handle_answers(server);
}

void server_write(struct server *server)
{
    connections_write(&server->connections);
    /* The reply to a change of users may just have been sent. The next turn accepts connections and
     * delivers messages of other nodes before it executes requests. */
    exec_apply_records(server->exec);
    connections_close_marked(&server->connections);
    if (server->connections.io != NULL)
        io_threads_publish(server->connections.io);
}

void server_record_turn(struct server *server, uint64_t duration_us, uint64_t cpu_us)
{
    struct stats *stats = &server->stats;
    stats->turns++;
    stats->turns_us += duration_us;
    if (duration_us > stats->turn_us_max)
        stats->turn_us_max = duration_us;
    if (cpu_us > stats->turn_cpu_us_max)
        stats->turn_cpu_us_max = cpu_us;
}

void server_record_delay(struct server *server, enum latency_kind kind, uint64_t duration_us)
{
    int64_t threshold_ms = server->config->latency_monitor_threshold_ms;
    if (threshold_ms > 0 && duration_us / 1000 >= (uint64_t)threshold_ms)
        latency_monitor_add(&server->latency, kind, server->now.wall_us / 1000000,
                            duration_us / 1000);
}

static bool needs_maintenance(const struct server *server)
{
    bool may_time_out = server->config->timeout > 0 && !list_is_empty(&server->connections.idle);
    return !list_is_empty(&server->connections.active) ||
           !list_is_empty(&server->connections.over_soft) || may_time_out ||
           server->handshakes.count > 0;
}

int64_t server_max_sleep_us(const struct server *server)
{
    if (!list_is_empty(&server->connections.front_end.runnable) ||
        !list_is_empty(&server->connections.front_end.writable) ||
        !list_is_empty(&server->proxies.front_end.runnable) || server->needs_turn)
        return 0;
    uint64_t due_us = server->waits.deadline_us;
    if (pause_is_active(&server->pause) && server->pause.until_us < due_us)
        due_us = server->pause.until_us;
    if (needs_maintenance(server) && server->connections.next_maintenance_us < due_us)
        due_us = server->connections.next_maintenance_us;
    if (due_us == UINT64_MAX)
        return NET_WAIT_FOREVER;
    return due_us <= server->now.boot_us ? 0 : (int64_t)(due_us - server->now.boot_us);
}

void server_register_config_set_function(struct server *server, server_config_fn *fn, void *ctx)
{
    ASSERT(server->config_fn == NULL);
    server->config_fn = fn;
    server->config_ctx = ctx;
}

void server_register_certificate_loader(struct server *server, server_certificates_fn *fn,
                                        void *ctx)
{
    ASSERT(server->certificates_fn == NULL);
    server->certificates_fn = fn;
    server->certificates_ctx = ctx;
}

void server_register_tls_port_function(struct server *server, server_tls_port_fn *fn, void *ctx)
{
    ASSERT(server->tls_port_fn == NULL);
    server->tls_port_fn = fn;
    server->tls_port_ctx = ctx;
}

void server_flush_output(struct server *server)
{
    server_stop_listening(server);
    server_handle_applied_entries(server);
    server_write(server);
    if (server->connections.io != NULL)
        io_threads_stop(server->connections.io); /* when they have written the output */
}

size_t server_client_count(const struct server *server)
{
    return server->client_count;
}

void server_note_completed_request(struct server *server, bool is_gated)
{
    server->gated_in_turn += is_gated;
    if (!is_gated || server->gated_in_turn > FEW_WRITES_MAX)
        server->other_work_us = server->now.boot_us;
}

bool server_may_wait_for_log(const struct server *server)
{
    ASSERT(server->other_work_us <= server->now.boot_us);
    return server->client_count <= 1 ||
           server->now.boot_us - server->other_work_us >= ONLY_WRITES_US;
}

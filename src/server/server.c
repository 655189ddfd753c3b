/* Connects the components of the server, and calls them in the phases of a turn. */
#include "server/server.h"

#include "base/util/mem.h"
#include "exec/catalog/owner.h"
#include "exec/exec.h"
#include "exec/state/leader.h"
#include "server/access/unauthenticated.h"
#include "server/commands/config_commands.h"
#include "server/commands/register.h"
#include "server/commands/settings.h"
#include "server/gateway/gateway_session.h"
#include "server/internal/internal_client.h"
#include "server/access/audit.h"
#include "server/metrics.h"
#include "server/proxy/proxy.h"
#include "server/request/outbox.h"
#include "server/request/requests.h"
#include "server/resp/accept.h"
#include "server/resp/batch.h"
#include "server/resp/requests.h"
#include "server/resp/tls_settings.h"
#include "server/session/pauses.h"

/* Each component uses only those above it. */
struct server {
    struct server_owner owner;
    struct stats stats;
    struct command_logs logs;
    struct sessions sessions;
    struct pubsub pubsub;
    struct tracking tracking;
    struct monitors monitors;
    struct logins logins;
    struct requests requests;
    struct connections connections;
    struct acceptor acceptor;
    struct gateway_sessions gateway_sessions;
    struct proxies proxies;
    struct internal_clients internal_clients;
    struct settings *settings;
    struct config_context config_context;
    bool is_open;
    bool needs_turn; /* the loop must not sleep */
};

/* ---- start and end ---- */

struct server *server_new(struct command_table *table)
{
    struct server *server = mem_zero(sizeof(*server));
    server_commands_add(table, &server->config_context, &server->logs, &server->owner);
    return server;
}

static void open_requests(struct server *server, const struct server_options *options)
{
    struct requests_options own = {.sessions = &server->sessions,
                                   .logins = &server->logins,
                                   .pubsub = &server->pubsub,
                                   .tracking = &server->tracking,
                                   .monitors = &server->monitors,
                                   .logs = &server->logs,
                                   .rpc = options->rpc,
                                   .measure_us = options->measure_us,
                                   .find_tls_port = options->owner.find_tls_port,
                                   .context = options->owner.context,
                                   .slot_rules = options->slot_rules,
                                   .seed = options->seed};
    requests_init(&server->requests, &own);
}

static void connect_catalog(struct server *server, const struct server_options *options)
{
    struct catalog_owner *owner = exec_catalog_owner(options->exec);
    catalog_confirmation_connect(catalog_owner_confirmation(owner), options->rpc);
    server->settings =
        settings_new(&(struct settings_options){.config = options->config,
                                                .log = options->log,
                                                .owner = owner,
                                                .catalog = exec_catalog(options->exec),
                                                .first_shard = options->first_shard,
                                                .node_id = options->node_id,
                                                .changed = config_context_apply,
                                                .context = &server->config_context});
    server->config_context = (struct config_context){.sessions = &server->sessions,
                                                     .acceptor = &server->acceptor,
                                                     .settings = server->settings,
                                                     .metrics = options->metrics,
                                                     .owner = &server->owner};
}

void server_open(struct server *server, const struct server_options *options)
{
    struct sessions *sessions = &server->sessions;
    server->is_open = true;
    server->owner = options->owner;
    stats_init(&server->stats);
    command_logs_init(&server->logs);
    sessions_init(sessions, options->config, options->table, options->exec, options->log,
                  &server->stats);
    sessions->users.self = (struct acl_loader){options->store_id, options->start_id};
    users_apply_requirepass(&sessions->users);
    sessions->audit = audit_new(sessions, options->node_id);
    pubsub_init(&server->pubsub, sessions, options->rpc, options->seed);
    tracking_init(&server->tracking, sessions, ~options->seed);
    monitors_init(&server->monitors, sessions);
    logins_init(&server->logins, sessions, &server->pubsub);
    open_requests(server, options);
    connections_init(&server->connections, &server->requests, options->loop);
    acceptor_init(&server->acceptor, &server->connections, &server->owner);
    gateway_sessions_init(&server->gateway_sessions, &server->requests);
    proxies_init(&server->proxies, &server->requests);
    internal_clients_init(&server->internal_clients, &server->requests);
    connect_catalog(server, options);
}

bool server_is_open(const struct server *server)
{
    return server->is_open;
}

struct requests *server_requests(struct server *server)
{
    return &server->requests;
}

struct gateway_sessions *server_gateway_sessions(struct server *server)
{
    return &server->gateway_sessions;
}

struct internal_clients *server_internal_clients(struct server *server)
{
    return &server->internal_clients;
}

const struct sessions *server_sessions(const struct server *server)
{
    return &server->sessions;
}

void server_free(struct server *server)
{
    if (server != NULL && server->is_open) {
        acceptor_close(&server->acceptor);
        gateway_sessions_fini(&server->gateway_sessions);
        connections_fini(&server->connections);
        proxies_free(&server->proxies);
        internal_clients_fini(&server->internal_clients);
        settings_free(server->settings);
        acceptor_fini(&server->acceptor);
        requests_fini(&server->requests);
        tracking_fini(&server->tracking);
        pubsub_fini(&server->pubsub);
        audit_free(server->sessions.audit);
        sessions_fini(&server->sessions);
        command_logs_fini(&server->logs);
        stats_fini(&server->stats);
    }
    mem_free(server);
}

bool server_load_users(struct server *server, struct buf *acl_text, struct buf *error)
{
    ASSERT(server->sessions.count == 0);
    return users_create_configured(&server->sessions.users, acl_text, error);
}

struct audit *server_audit(struct server *server)
{
    return server->sessions.audit;
}

bool server_load_certificates(struct server *server, struct buf *error)
{
    return tls_settings_load(&server->acceptor, false, error);
}

bool server_listen(struct server *server, const char **error)
{
    return acceptor_listen(&server->acceptor, error);
}

void server_set_forward_server(struct server *server, struct forward_server *forward_server)
{
    proxies_set_forward_server(&server->proxies, forward_server);
}

void server_set_origin(struct server *server, struct origin *origin)
{
    forwarding_set_origin(&server->requests, origin);
    script_kills_set_origin(&server->requests.script_kills, origin);
    tracking_set_origin(&server->tracking, origin);
}

void server_set_rival(struct server *server, uint64_t node)
{
    if (node != 0 && server->requests.rival_node == 0)
        log_write(server->sessions.log, LOG_LEVEL_WARNING,
                  "Membership: refusing clients, because node %llu " RIVAL_TEXT,
                  (unsigned long long)node);
    else if (node == 0 && server->requests.rival_node != 0)
        log_write(server->sessions.log, LOG_LEVEL_NOTICE,
                  "Membership: the second cluster is gone, so clients are served again");
    server->requests.rival_node = node;
}

void server_set_partial_transactions(struct server *server, bool refuses)
{
    server->requests.has_partial_transactions = refuses;
}

void server_add_metrics(struct server *server, struct metrics *metrics)
{
    server_metrics_add(metrics, &server->connections);
    settings_add_metrics(server->settings, metrics);
    audit_add_metrics(server->sessions.audit, metrics);
    certificate_watch_add_metrics(&server->acceptor, metrics);
}

bool server_close_connections(struct server *server, bool may_wait)
{
    bool is_done = acceptor_stop_clients(&server->acceptor, may_wait);
    server_write(server);
    return is_done;
}

void server_flush_output(struct server *server)
{
    acceptor_close(&server->acceptor);
    server_handle_applied_entries(server);
    server_write(server);
    if (server->connections.io != NULL)
        io_threads_stop(server->connections.io); /* when they have written the output */
}

/* ---- the phases of a turn ---- */

void server_receive(struct server *server, struct net_events events)
{
    gateway_sessions_close_marked(&server->gateway_sessions);
    acceptor_receive(&server->acceptor, events);
}

void server_execute(struct server *server, struct turn_time now)
{
    sessions_set_time(&server->sessions, now);
    pubsub_begin_turn(&server->pubsub);
    exec_apply_catalog(server->sessions.exec);
    stale_users_update(&server->logins);
    requests_begin_turn(&server->requests);
    settings_update(server->settings, now.boot_us);
    handshakes_close_overdue(&server->acceptor);
    pauses_notice(&server->sessions);
    connections_maintain(&server->connections);
    proxies_end_dropped(&server->proxies);
    forwarding_handle_answers(&server->requests);
    requests_complete_finished(&server->requests);
    tracking_send_broadcasts(&server->tracking);
    proxies_execute_requests(&server->proxies);
    connections_execute(&server->connections);
    gateway_sessions_execute(&server->gateway_sessions);
    requests_complete_finished(&server->requests); /* Their key may just have changed. */
    proxies_execute_requests(&server->proxies);    /* the next requests of these clients */
    internal_clients_execute(&server->internal_clients);
    unauthenticated_close_overdue(&server->sessions);
    connections_close_marked(&server->connections);
    gateway_sessions_close_marked(&server->gateway_sessions);
    pubsub_send_to_nodes(&server->pubsub);
}

bool server_drop_old_requests(struct server *server, uint64_t turn_us)
{
    struct sessions *sessions = &server->sessions;
    if (pause_is_under_way(sessions, turn_us)) {
        sessions->is_checking_clients = true; /* in the next turn, which notices the pause */
    } else if (sessions->is_checking_clients) {
        sessions->is_checking_clients = !forwarding_drop_left_clients(&server->requests);
        connections_close_marked(&server->connections);
        gateway_sessions_close_marked(&server->gateway_sessions);
    }
    return !sessions->is_checking_clients;
}

void server_handle_applied_entries(struct server *server)
{
    struct sessions *sessions = &server->sessions;
    internal_clients_handle_applied_entries(&server->internal_clients);
    /* A request may wait for a change of the catalog that has just been applied. */
    if (waits_need_check(&sessions->waits))
        exec_apply_catalog(sessions->exec);
    server->needs_turn = !tracking_maintain(&server->tracking);
    tracking_send_broadcasts(&server->tracking);
    waits_check(&sessions->waits, sessions->now.boot_us);
    pubsub_handle_applied_entries(&server->pubsub);
    requests_check_gates(&server->requests);
    proxies_send_results(&server->proxies);
    forwarding_handle_answers(&server->requests);
}

void server_set_sentinel_port(struct server *server, const struct side_port *port)
{
    server->acceptor.sentinel_port = port;
}

void server_update_shards(struct server *server)
{
    forwarding_update_shards(&server->requests);
    forwarding_update_routes(&server->requests);
}

void server_empty_outbox(struct server *server)
{
    requests_empty_outbox(&server->requests);
}

void server_write(struct server *server)
{
    client_eviction_update_limit(&server->connections);
    if (client_eviction_is_due(&server->connections.eviction))
        client_eviction_run(&server->connections);
    connections_write(&server->connections);
    gateway_sessions_reply(&server->gateway_sessions);
    /* The reply to a change of users may just have been sent. The next turn accepts connections and
     * delivers messages of other nodes before it executes requests. */
    exec_apply_catalog(server->sessions.exec);
    connections_close_marked(&server->connections);
    gateway_sessions_close_marked(&server->gateway_sessions);
    if (server->connections.io != NULL)
        io_threads_publish(server->connections.io);
}

static bool needs_maintenance(const struct server *server)
{
    return connections_need_maintenance(&server->connections) ||
           server->acceptor.handshakes.count > 0 || unauthenticated_may_time_out(&server->sessions);
}

int64_t server_max_sleep_us(const struct server *server)
{
    if (!list_is_empty(&server->connections.front_end.runnable) ||
        !list_is_empty(&server->connections.front_end.writable) ||
        gateway_sessions_have_work(&server->gateway_sessions) ||
        internal_clients_have_work(&server->internal_clients) ||
        !list_is_empty(&server->proxies.front_end.runnable) || server->needs_turn)
        return 0;
    uint64_t now_us = server->sessions.now.boot_us, due_us = server->sessions.waits.deadline_us;
    if (needs_maintenance(server) && server->connections.next_maintenance_us < due_us)
        due_us = server->connections.next_maintenance_us;
    const struct pause *pause = &server->requests.pause;
    if (pause_is_active(pause) && pause->until_us < due_us)
        due_us = pause->until_us;
    if (due_us == WAIT_NO_DEADLINE)
        return NET_WAIT_FOREVER;
    return due_us <= now_us ? 0 : (int64_t)(due_us - now_us);
}

bool server_may_wait_for_log(const struct server *server)
{
    return server->sessions.count <= 1 || requests_only_write(&server->requests);
}

/* ---- reports of the node, and questions ---- */

void server_doubt_users(struct server *server, struct catalog *unapplied)
{
    stale_users_doubt(&server->logins, unapplied);
}

void server_confirm_users(struct server *server, uint64_t time_us, bool has_leader)
{
    stale_users_confirm(&server->logins, time_us, has_leader);
}

bool server_has_old_users(const struct server *server)
{
    return stale_users_are_old(&server->logins);
}

void server_record_turn(struct server *server, uint64_t duration_us, uint64_t cpu_us)
{
    stats_record_turn(&server->stats, duration_us, cpu_us);
}

void server_record_delay(struct server *server, enum latency_kind kind, uint64_t duration_us)
{
    const struct sessions *sessions = &server->sessions;
    command_logs_add_delay(&server->logs, sessions->config, kind, duration_us,
                           sessions->now.wall_us);
}

size_t server_client_count(const struct server *server)
{
    return server->sessions.count;
}

/* Unlike the acceptor, this closes no TLS handshake: the events of the turn still point to it. */
bool server_make_room_for_client(struct server *server)
{
    struct sessions *sessions = &server->sessions;
    return sessions->count < (size_t)sessions->config->maxclients ||
           unauthenticated_close_oldest(sessions);
}

uint64_t server_clients_memory(const struct server *server)
{
    return server_metrics_clients_memory(&server->connections);
}

struct session *server_client_new(struct server *server)
{
    return connection_new(&server->connections, NULL, NULL)->session;
}

struct batch *server_begin_batch(struct server *server, const struct batch_options *options)
{
    return batch_begin(&server->connections, options);
}

/* Maintenance every 100 ms: frees unused buffers and those of idle clients, closes clients that
 * have timed out, and samples the statistics. The lists of clients are ordered by time. So only
 * clients whose time has come are visited, and the cost does not depend on the number of clients.
 */
#include "server/access/client_line.h"
#include "server/state.h"

static struct connection *first_connection(struct list *list)
{
    return list_is_empty(list) ? NULL : CONTAINER_OF(list->next, struct connection, age_link);
}

/* Returns whether the client waits for a reply. Such a client is not idle. */
static bool waits_for_reply(const struct session *session)
{
    return session->request_state != REQUEST_NONE || session_unsent_size(session) > 0 ||
           session->forwarded > 0 || output_is_gated(&session->output);
}

static void move_to_list(struct list *list, struct connection *connection)
{
    list_remove(&connection->age_link);
    list_push_back(list, &connection->age_link);
}

static void free_idle_buffers(struct server *server)
{
    for (int i = 0; i < SWEEP_CLIENTS_MAX; i++) {
        struct connection *connection = first_connection(&server->connections.active);
        if (connection == NULL || connection->last_active_us + IDLE_AFTER_US > server->now.boot_us)
            return;
        if (waits_for_reply(connection->session)) {
            connection->last_active_us = server->now.boot_us;
            move_to_list(&server->connections.active, connection);
            continue;
        }
        connection_free_idle_buffers(connection);
        if (pubsub_is_subscribed(connection->session))
            list_remove(&connection->age_link); /* `timeout` does not apply to subscribers */
        else
            move_to_list(&server->connections.idle, connection);
    }
}

static void close_timed_out_clients(struct server *server)
{
    uint64_t timeout_us = (uint64_t)server->config->timeout * 1000000;
    for (int i = 0; i < SWEEP_CLIENTS_MAX && timeout_us > 0; i++) {
        struct connection *connection = first_connection(&server->connections.idle);
        if (connection == NULL || connection->last_active_us + timeout_us > server->now.boot_us)
            return;
        server->stats.timeout_closes++;
        list_remove(&connection->age_link); /* the next client becomes the first of the list */
        session_close_soon(connection->session);
    }
}

static void close_clients_over_soft_limit(struct server *server)
{
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &server->connections.over_soft)
    {
        struct connection *connection = CONTAINER_OF(node, struct connection, soft_link);
        struct session *session = connection->session;
        uint64_t limit_us = (uint64_t)session_output_limit(session)->soft_seconds * 1000000;
        if (session->is_closing_soon || connection->over_soft_us + limit_us > server->now.boot_us)
            continue; /* later clients may have a shorter limit */
        server->stats.output_limit_closes++;
        session_log_close_reason(
            session, LOG_LEVEL_WARNING,
            "its unsent replies exceed the soft client-output-buffer-limit for too "
            "long");
        session_close_soon(session);
    }
}

void server_collect_io_counters(struct server *server)
{
    if (server->connections.io == NULL)
        return;
    struct io_counters more = io_threads_collect_counters(server->connections.io);
    struct stats *stats = &server->stats;
    stats->reads += more.reads;
    stats->writes += more.writes;
    stats->threaded_reads += more.reads;
    stats->threaded_writes += more.writes;
    stats->bytes_in += more.bytes_in;
    stats->bytes_out += more.bytes_out;
}

void server_run_maintenance(struct server *server)
{
    if (server->now.boot_us < server->connections.next_maintenance_us)
        return;
    server->connections.next_maintenance_us = server->now.boot_us + SWEEP_EVERY_US;
    server_collect_io_counters(server);
    stats_add_sample(&server->stats, server->now.boot_us);
    free_idle_buffers(server);
    buf_pool_trim(&server->pool);
    close_timed_out_clients(server);
    close_clients_over_soft_limit(server);
}

/* Maintenance every 100 ms: frees unused buffers and those of idle clients, closes clients that
 * have timed out, and samples the statistics. The lists of clients are ordered by time. So only
 * clients whose time has come are visited, and the cost does not depend on the number of
 * clients. */
#include "server/request/requests.h"
#include "server/resp/connection.h"

enum {
    MAINTENANCE_EVERY_US = 100 * 1000,
    IDLE_AFTER_US = 2 * 1000 * 1000, /* an idle client's buffers are freed after this time */
    VISITS_MAX = 500,                /* connections of each list that are handled at once */
};

static struct connection *first_connection(struct list *list)
{
    return list_is_empty(list) ? NULL : CONTAINER_OF(list->next, struct connection, age_link);
}

/* Returns whether the client waits for a reply. Such a client is not idle. */
static bool waits_for_reply(const struct session *session)
{
    return session->request_state != REQUEST_NONE || session_unsent_size(session) > 0 ||
           pipeline_has_pending_replies(session);
}

static void move_to_list(struct list *list, struct connection *connection)
{
    list_remove(&connection->age_link);
    list_push_back(list, &connection->age_link);
}

static void free_idle_buffers(struct connections *connections)
{
    uint64_t now_us = connections->sessions->now.boot_us;
    for (int i = 0; i < VISITS_MAX; i++) {
        struct connection *connection = first_connection(&connections->active);
        if (connection == NULL || connection->last_active_us + IDLE_AFTER_US > now_us)
            return;
        if (waits_for_reply(connection->session)) {
            connection->last_active_us = now_us;
            move_to_list(&connections->active, connection);
            continue;
        }
        connection_free_idle_buffers(connection);
        if (session_is_subscribed(connection->session) ||
            session_has_option(connection->session, SESSION_REPLICA))
            list_remove(&connection->age_link); /* `timeout` does not apply to these clients */
        else
            move_to_list(&connections->idle, connection);
    }
}

static void close_timed_out_clients(struct connections *connections)
{
    struct sessions *sessions = connections->sessions;
    uint64_t now_us = sessions->now.boot_us;
    uint64_t timeout_us = (uint64_t)sessions->config->timeout * 1000000;
    for (int i = 0; i < VISITS_MAX && timeout_us > 0; i++) {
        struct connection *connection = first_connection(&connections->idle);
        if (connection == NULL || connection->last_active_us + timeout_us > now_us)
            return;
        stats_count(sessions->stats, STAT_TIMEOUT_CLOSES, 1);
        list_remove(&connection->age_link); /* the next client becomes the first of the list */
        session_close_soon(connection->session);
    }
}

static void close_clients_over_soft_limit(struct connections *connections)
{
    uint64_t now_us = connections->sessions->now.boot_us;
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &connections->over_soft) {
        struct connection *connection = CONTAINER_OF(node, struct connection, soft_link);
        struct session *session = connection->session;
        uint64_t limit_us = (uint64_t)session_output_limit(session)->soft_seconds * 1000000;
        if (session->is_closing_soon || connection->over_soft_us + limit_us > now_us)
            continue; /* later clients may have a shorter limit */
        stats_count(connections->sessions->stats, STAT_OUTPUT_LIMIT_CLOSES, 1);
        session_log_close_reason(
            session, LOG_LEVEL_WARNING,
            "its unsent replies exceed the soft client-output-buffer-limit for too long");
        session_close_soon(session);
    }
}

void connections_collect_io_counters(struct connections *connections)
{
    if (connections->io == NULL)
        return;
    struct io_counters more = io_threads_collect_counters(connections->io);
    struct stats *stats = connections->sessions->stats;
    stats_count(stats, STAT_READS, more.reads);
    stats_count(stats, STAT_WRITES, more.writes);
    stats_count(stats, STAT_THREADED_READS, more.reads);
    stats_count(stats, STAT_THREADED_WRITES, more.writes);
    stats_count(stats, STAT_BYTES_IN, more.bytes_in);
    stats_count(stats, STAT_BYTES_OUT, more.bytes_out);
}

void connections_maintain(struct connections *connections)
{
    struct sessions *sessions = connections->sessions;
    uint64_t now_us = sessions->now.boot_us;
    if (now_us < connections->next_maintenance_us)
        return;
    connections->next_maintenance_us = now_us + MAINTENANCE_EVERY_US;
    connections_collect_io_counters(connections);
    stats_add_sample(sessions->stats, now_us);
    connections_recheck_old_input(connections);
    free_idle_buffers(connections);
    buf_pool_trim(&sessions->pool);
    close_timed_out_clients(connections);
    close_clients_over_soft_limit(connections);
}

bool connections_need_maintenance(const struct connections *connections)
{
    bool may_time_out =
        connections->sessions->config->timeout > 0 && !list_is_empty(&connections->idle);
    return !list_is_empty(&connections->active) || !list_is_empty(&connections->over_soft) ||
           may_time_out;
}

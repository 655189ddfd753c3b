/* Finds the connections whose clients have left during a pause (server/session/pauses.h). */
#include "server/resp/batch.h"
#include "server/resp/connection.h"
#include "server/session/pauses.h"

enum {
    KERNEL_TICK_US = 10 * 1000, /* the precision of conn_input_age_us */
    WINDOW_MIN = 8 * 1024,      /* Less input has not filled the receive buffer of a socket. */
    QUIET_US = 100 * 1000,      /* A client that sends nothing for so long has sent all it had. */
};

static bool is_tcp(const struct connection *connection)
{
    return connection->has_socket && !connection->conn.is_unix;
}

/* Reading lets the rest of a large request arrive, so only the input of a connection that was
 * accepted after the pause still has its age. */
static bool may_have_input_from_before(const struct connection *connection)
{
    const struct sessions *sessions = connection->session->sessions;
    uint64_t since_us = sessions->now.boot_us - sessions->paused_until_us;
    if (is_tcp(connection) && conn_input_age_us(&connection->conn) > since_us + KERNEL_TICK_US)
        return true;
    return pause_is_recent(sessions) &&
           (!is_tcp(connection) || connection->session->created_us < sessions->paused_until_us ||
            input_size(&connection->input) >= WINDOW_MIN);
}

static bool has_left(const struct connection *connection)
{
    if (connection->has_socket)
        return conn_has_hung_up(&connection->conn);
    const struct conn *socket = connection->batch == NULL ? NULL : batch_socket(connection->batch);
    return connection->is_abandoned || connection->has_hung_up ||
           (socket != NULL && conn_has_hung_up(socket));
}

/* The end of a connection may wait at the client, behind input that the full socket could not
 * receive. So the socket gets room for all that the kernel of the client can have kept. */
static bool may_end_behind_input(const struct connection *connection, uint64_t doubted_us)
{
    const struct conn *conn = &connection->conn;
    if (!is_tcp(connection) || input_size(&connection->input) + conn_unread_size(conn) < WINDOW_MIN)
        return false;
    conn_open_receive_window(conn);
    return doubted_us < QUIET_US || conn_input_age_us(conn) < QUIET_US;
}

enum presence connection_find_presence(const struct connection *connection, uint64_t since_us)
{
    if (has_left(connection))
        return CLIENT_LEFT;
    return may_end_behind_input(connection, since_us) ? CLIENT_IN_DOUBT : CLIENT_PRESENT;
}

void connection_check_old_input(struct connection *connection)
{
    const struct sessions *sessions = connection->session->sessions;
    if (connection->known_pause_us != sessions->paused_until_us)
        connection->doubt_began_us =
            may_have_input_from_before(connection) ? sessions->now.boot_us : 0;
    connection->known_pause_us = sessions->paused_until_us;
    connection->awaits_hang_up = false;
    uint64_t doubted_us = sessions->now.boot_us - connection->doubt_began_us;
    if (connection->doubt_began_us == 0 || connection->session->is_closing)
        return;
    if (has_left(connection))
        pause_drop_requests(connection->session);
    else if (doubted_us > PAUSE_DOUBT_US)
        connection->doubt_began_us = 0;
    else if (may_end_behind_input(connection, doubted_us))
        connection->awaits_hang_up = connection->connections->await_hang_ups = true;
}

void connections_recheck_old_input(struct connections *connections)
{
    if (!connections->await_hang_ups)
        return;
    connections->await_hang_ups = false;
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &connections->active) {
        struct connection *connection = CONTAINER_OF(at, struct connection, age_link);
        if (connection->awaits_hang_up && !connection->session->is_closing_soon)
            session_make_runnable(connection->session);
    }
}

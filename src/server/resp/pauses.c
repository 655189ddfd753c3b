/* While a node is frozen, the kernel still accepts connections and requests. A client may give up,
 * and write a newer value through another node. The old request would overwrite this value when
 * the node continues. So after a long pause, the requests of closed connections are dropped, unless
 * they have begun. Without a pause, a client may send its requests and close at once. */
#include "exec/state/leader.h"
#include "server/resp/connection.h"

enum {
    PAUSE_MIN_US = 2 * 1000 * 1000, /* between two turns; an idle loop sleeps for much less */
    DOUBT_US = 1000 * 1000,     /* For so long after a pause, input may still come from before. */
    KERNEL_TICK_US = 10 * 1000, /* the precision of conn_input_age_us */
};

void connections_notice_pause(struct connections *connections)
{
    const struct sessions *sessions = connections->sessions;
    uint64_t now_us = sessions->now.boot_us, last_us = connections->last_turn_us;
    connections->last_turn_us = now_us;
    if (last_us != 0 && now_us - last_us > PAUSE_MIN_US && !leader_is_single_node(sessions->exec))
        connections->paused_until_us = now_us;
}

/* Reading lets the rest of a large request arrive, so only the input of a connection that was
 * accepted after the pause still has its age. */
static bool may_have_input_from_before(const struct connection *connection, uint64_t until_us)
{
    uint64_t since_us = connection->session->sessions->now.boot_us - until_us;
    bool has_age = connection->has_socket && !connection->conn.is_unix;
    if (has_age && conn_input_age_us(&connection->conn) > since_us + KERNEL_TICK_US)
        return true;
    return since_us <= DOUBT_US && (!has_age || connection->session->created_us < until_us);
}

/* The end of a connection may wait behind a request that is larger than the receive buffer. So the
 * check is repeated until the first request is executed, for at most DOUBT_US. */
void connection_handle_pause(struct connection *connection)
{
    uint64_t until_us = connection->connections->paused_until_us;
    if (connection->known_pause_us != until_us)
        connection->has_old_input = may_have_input_from_before(connection, until_us);
    else if (connection->session->sessions->now.boot_us - until_us > DOUBT_US)
        connection->has_old_input = false;
    connection->known_pause_us = until_us;
    if (!connection->has_old_input || connection->session->is_closing ||
        !(connection->has_socket ? conn_has_hung_up(&connection->conn) : connection->is_abandoned))
        return;
    session_log_close_reason(
        connection->session, LOG_LEVEL_VERBOSE,
        "it has left during a pause of this node, so its requests are dropped");
    session_close_after_output(connection->session);
}

/* A refused connection gets one error reply before it is closed, so that the client library reports
 * the reason. */
#include "server/resp/accept.h"

#include <string.h>

#include "server/state.h"

static const char full_text[] = "-ERR max number of clients reached\r\n";

static const char full_reason[] = "the limit maxclients is reached";

static const char protected_text[] =
    "-DENIED Quoin is running in protected mode because the user 'default' needs no password. In "
    "this mode it accepts connections from the same machine only. To connect from other machines: "
    "1) set a password with 'requirepass' or 'ACL SETUSER default' (recommended), or 2) disable "
    "protected mode with 'CONFIG SET protected-mode no' on the server itself or 'protected-mode "
    "no' "
    "in its configuration file, if only trusted machines can reach the server.\r\n";

static const char protected_reason[] =
    "it comes from another machine, and protected-mode is on without a password";

void admission_report_refused_connection(struct server *server, const char *why)
{
    server->stats.rejected_connections++;
    log_write(server->log, LOG_LEVEL_VERBOSE, "Refused a client connection: %s", why);
}

/* Sends the error and closes the connection. A failed write is ignored: the text fits into the
 * empty send buffer of a new socket, so the write fails only if the client has already closed the
 * connection. */
static void refuse_connection(struct server *server, struct conn *conn, const char *text,
                              const char *why)
{
    size_t put;
    enum conn_err err = conn_write(conn, text, strlen(text), &put);
    (void)err;
    conn_close(conn);
    admission_report_refused_connection(server, why);
}

/* If the log has a change of the user "default" that is not applied yet, the decision is made later
 * (admission_apply_protected_mode). Until then, the requests of the connection wait. */
static bool is_refused_by_protected_mode(const struct server *server, bool is_on_this_machine)
{
    const struct account *standard = server->users.standard;
    return server->config->protected_mode && standard->user.has_no_password &&
           !standard->has_unapplied_record && !is_on_this_machine;
}

void admission_apply_protected_mode(struct session *session)
{
    if (!is_refused_by_protected_mode(session->server, session->peer.is_on_this_machine))
        return;
    admission_report_refused_connection(session->server, protected_reason);
    output_push(&session->output, bytes_of_string(protected_text), NULL);
    session_close_after_output(session);
}

/* An unfinished handshake needs a descriptor like a client, so it counts as one. */
static bool has_too_many_clients(const struct server *server)
{
    return server->client_count + server->handshakes.count >= (size_t)server->config->maxclients;
}

void admission_accept(struct server *server, int fd)
{
    ASSERT(fd >= 0);
    struct conn conn;
    conn_init(&conn, fd, SOURCE_CLIENT, (uint32_t)server->config->tcp_keepalive);
    admission_accept_after_handshake(server, &conn);
}

void admission_accept_tls(struct server *server, int fd)
{
    ASSERT(fd >= 0);
    if (!has_too_many_clients(server)) {
        handshakes_begin(server, fd);
        return;
    }
    struct conn conn;
    conn_init(&conn, fd, SOURCE_HANDSHAKE, 0);
    conn_close(&conn);
    admission_report_refused_connection(server, full_reason);
}

void admission_accept_after_handshake(struct server *server, struct conn *conn)
{
    ASSERT(server->loop != NULL && conn->source.kind == SOURCE_CLIENT);
    if (has_too_many_clients(server)) {
        refuse_connection(server, conn, full_text, full_reason);
        return;
    }
    if (is_refused_by_protected_mode(server, conn->is_loopback)) {
        refuse_connection(server, conn, protected_text, protected_reason);
        return;
    }
    if (connection_new(&server->connections, conn) == NULL)
        admission_report_refused_connection(server,
                                            "epoll cannot register another file descriptor");
}

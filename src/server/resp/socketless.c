#include "server/resp/socketless.h"

#include "server/request/forwarding.h"
#include "server/resp/connection.h"

void server_client_free(struct session *session)
{
    connection_release(connection_of(session));
}

void server_client_disable_forwarding(struct session *session)
{
    forwarding_set_mode(session, FORWARDING_NEVER);
}

bool server_client_add_input(struct session *session, struct bytes bytes)
{
    struct connection *connection = connection_of(session);
    ASSERT(connection->is_owned);
    if (!connection_may_execute(connection) || connection->is_input_ended ||
        session->request_state != REQUEST_NONE)
        return false;
    input_move_to_front(&connection->input);
    buf_append(&connection->input.bytes, bytes);
    stats_count(session->sessions->stats, STAT_BYTES_IN, bytes.size);
    if (!connection_close_if_query_too_big(connection))
        session_make_runnable(session);
    return true;
}

void server_client_end_input(struct session *session)
{
    struct connection *connection = connection_of(session);
    ASSERT(connection->is_owned);
    connection->is_input_ended = true;
    session_make_runnable(session);
}

size_t server_client_read_output(struct session *session, struct buf *out)
{
    struct connection *connection = connection_of(session);
    ASSERT(connection->is_owned);
    size_t before = out->size;
    for (struct bytes bytes; (bytes = output_sendable_bytes(&session->output)).size > 0;) {
        buf_append(out, bytes);
        output_remove_sent(&session->output, bytes.size);
    }
    stats_count(session->sessions->stats, STAT_BYTES_OUT, out->size - before);
    session_handle_output_change(session);
    return out->size - before;
}

bool server_client_is_closed(const struct session *session)
{
    return session->is_closed || session->is_closing_soon;
}

size_t server_client_unsent_size(const struct session *session)
{
    return session_unsent_size(session);
}

/* The connections of a node that stops. Its last flush may take seconds, and clients should use
 * this time to connect to another node. So each connection is closed as soon as the requests that
 * have begun are answered. Only the client that has sent SHUTDOWN stays connected: as with Redis,
 * the end of its connection shows that the process has ended. */
#include "router/forward/origin.h"
#include "server/request/requests.h"
#include "server/resp/accept.h"

/* A leader has this long to report whether a forwarded request is still blocked. */
enum { UNBLOCK_WAIT_US = 1000000 };

static enum wait_at_stop wait_at_stop(const struct session *session)
{
    return session->wait.kind == NULL ? WAIT_STOP_ANSWERS : session->wait.kind->at_stop;
}

/* Returns whether the waiting request may never be answered. */
static bool waits_without_end(const struct acceptor *acceptor, const struct session *session)
{
    if (pipeline_awaits_leader(session) &&
        acceptor->sessions->now.boot_us - acceptor->stopping_us < UNBLOCK_WAIT_US)
        return false;
    return session_is_blocked(session) || session->request->result.is_poison ||
           wait_at_stop(session) == WAIT_STOP_CLOSES;
}

/* Returns whether a request that has begun has no reply yet that may be sent. */
static bool awaits_reply(const struct acceptor *acceptor, const struct session *session)
{
    return (session->request_state == REQUEST_WAITING && !waits_without_end(acceptor, session)) ||
           pipeline_has_pending_replies(session);
}

static bool awaits_forwarded_poison_request(const struct session *session)
{
    struct origin *origin = pipeline_of(session)->forwarded.origin;
    return origin != NULL && origin_awaits_poison_request(origin, session->id);
}

/* Closes the client after the replies that may be sent now. A request that still waits is cancelled
 * at once, so that it takes no element whose reply nobody would receive. */
static void finish_closing(const struct acceptor *acceptor, struct session *session)
{
    bool has_open_requests =
        session->request_state == REQUEST_WAITING || awaits_reply(acceptor, session);
    if (has_open_requests && output_sendable_bytes(&session->output).size > 0 &&
        session->front_end == &acceptor->connections->front_end &&
        connection_of(session)->has_socket)
        connection_write(connection_of(session));
    if (has_open_requests)
        session_close_soon(session);
    else
        session_handle_output_change(session);
}

bool acceptor_stop_clients(struct acceptor *acceptor, bool may_wait)
{
    bool is_done = true;
    if (acceptor->stopping_us == 0)
        acceptor->stopping_us = acceptor->sessions->now.boot_us;
    forwarding_stop(acceptor->connections->requests);
    acceptor_close(acceptor);
    handshakes_close_all(acceptor);
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &acceptor->sessions->all) {
        struct session *session = CONTAINER_OF(at, struct session, all_link);
        if (session->is_closing_soon || wait_at_stop(session) == WAIT_STOP_KEEPS)
            continue;
        if (may_wait && pipeline_of(session)->batch.count > 0 && !session->is_closing &&
            !awaits_forwarded_poison_request(session)) {
            is_done = false; /* The requests of a batch must still take their replies. */
            continue;
        }
        if (!session->is_closing)
            session_close_after_output(session);
        forwarding_end_blocked_request(session);
        if (may_wait && awaits_reply(acceptor, session) &&
            !awaits_forwarded_poison_request(session))
            is_done = false;
        else if (!session->is_closing_soon)
            finish_closing(acceptor, session);
    }
    return is_done;
}

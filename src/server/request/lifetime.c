#include "server/request/lifetime.h"

#include "server/push/monitor.h"
#include "server/access/login.h"
#include "server/state.h"

struct session *session_open(struct server *server, struct front_end *front_end, void *owner,
                             struct session_peer peer)
{
    struct session *session = session_new(server, front_end, owner, peer);
    login_begin(session);
    if (!front_end->has_remote_clients && !server->config->cluster_enabled)
        session->home = server->forwarding.home;
    session->output.keeps_requests = session->home != NULL;
    return session;
}

static void stop_pushes(struct session *session)
{
    pubsub_unsubscribe_all(session);
    tracking_stop(session);
    monitor_stop(session);
}

/* The pushes are stopped again after the request of an orphan, because its transaction may contain
 * SUBSCRIBE or CLIENT TRACKING. */
bool session_disconnect(struct session *session)
{
    stop_pushes(session);
    if (!session->is_closed)
        forwarding_forget_client(session);
    if (!session_detach(session))
        return false;
    session_discard_transaction(session);
    return true;
}

void session_close(struct session *session)
{
    pubsub_free_subscriber(session);
    session_free(session);
}

void sessions_abandon_orphans(struct front_end *front_end)
{
    while (!list_is_empty(&front_end->orphans)) {
        struct session *session = CONTAINER_OF(front_end->orphans.next, struct session, all_link);
        session_end_wait(session);
        session_complete_orphan(session);
    }
}

void session_reset(struct session *session)
{
    ASSERT(session->request_state == REQUEST_READY);
    session_discard_transaction(session);
    stop_pushes(session);
    session->protocol = 2;
    session->database = 0;
    /* As in Redis, the request after CLIENT REPLY SKIP has no reply, also if it is RESET. */
    if (session->reply_mode != REPLY_SKIP)
        session->reply_mode = REPLY_ON;
    session->is_no_evict = session->is_readonly = session->request.keeps_access = false;
    login_begin(session);
    session_set_text(&session->name, (struct bytes){0});
}

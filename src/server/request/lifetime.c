#include "server/request/lifetime.h"

#include "base/util/mem.h"
#include "server/access/login.h"
#include "server/push/monitor.h"
#include "server/request/requests.h"

struct session *session_open(struct requests *requests, struct front_end *front_end, void *owner,
                             struct session_peer peer)
{
    struct pipeline *pipeline = mem_zero(sizeof(*pipeline));
    struct session *session = &pipeline->session;
    pipeline->requests = requests;
    pipeline->request.session = session;
    session_init(session, requests->sessions, &pipeline->request, front_end, owner, peer);
    login_begin(requests->logins, session);
    return session;
}

void session_stop_pushes(struct session *session)
{
    pubsub_unsubscribe_all(pubsub_of(session), session);
    tracking_stop(session);
    monitor_stop(session);
}

/* The pushes are stopped again after the request of an orphan, because its transaction may contain
 * SUBSCRIBE or CLIENT TRACKING. */
bool session_disconnect(struct session *session)
{
    session_stop_pushes(session);
    if (!session->is_closed)
        forwarding_forget_client(session);
    if (!session_detach(session))
        return false;
    pipeline_end_transaction(session);
    return true;
}

void session_close(struct session *session)
{
    struct pipeline *pipeline = pipeline_of(session);
    session_fini(session);
    buf_free(&pipeline->request.result.unpublished);
    buf_free(&pipeline->request.block_state);
    mem_free(pipeline);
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
    pipeline_end_transaction(session);
    session_stop_pushes(session);
    session_reset_settings(session);
    session->request->keeps_access = false;
    login_begin(requests_of(session)->logins, session);
}

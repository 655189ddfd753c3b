#include "server/session/wait.h"

#include "server/session/session.h"

void waits_init(struct waits *waits)
{
    list_init(&waits->all);
    waits->deadline_us = WAIT_NO_DEADLINE;
}

static void note_deadline(struct waits *waits, uint64_t deadline_us)
{
    if (deadline_us < waits->deadline_us)
        waits->deadline_us = deadline_us;
}

static void add_wait(struct session *session, const struct wait_kind *kind, void *state,
                     uint64_t deadline_us)
{
    struct waits *waits = &session->sessions->waits;
    ASSERT(session->request_state == REQUEST_READY && session->wait.kind == NULL);
    ASSERT(!session->is_closed);
    session->wait.kind = kind;
    session->wait.state = state;
    session->wait.deadline_us = deadline_us;
    list_remove(&session->run_link);
    list_push_back(&waits->all, &session->wait.link);
    note_deadline(waits, deadline_us);
}

void session_wait(struct session *session, const struct wait_kind *kind, void *state,
                  uint64_t deadline_us)
{
    add_wait(session, kind, state, deadline_us);
    session->request_state = REQUEST_WAITING;
}

void session_wait_for(struct session *session, const struct wait_kind *kind)
{
    ASSERT(session->request_state == REQUEST_READY && session->wait.kind == NULL);
    session->wait.kind = kind;
    session->request_state = REQUEST_WAITING;
}

void session_delay(struct session *session, const struct wait_kind *kind, uint64_t deadline_us)
{
    add_wait(session, kind, NULL, deadline_us);
}

bool session_has_deadline(const struct session *session)
{
    return !list_is_empty(&session->wait.link) && session->wait.deadline_us != WAIT_NO_DEADLINE;
}

void session_set_deadline(struct session *session, uint64_t deadline_us)
{
    ASSERT(!list_is_empty(&session->wait.link));
    session->wait.deadline_us = deadline_us;
    note_deadline(&session->sessions->waits, deadline_us);
}

void session_end_wait(struct session *session)
{
    ASSERT(session->wait.kind != NULL);
    session->wait.kind = NULL;
    session->request_state = REQUEST_READY;
    if (!list_is_empty(&session->wait.link))
        list_remove(&session->wait.link);
}

static void resume_session(struct session *session)
{
    struct wait wait = session->wait;
    if (session->request_state == REQUEST_READY) {
        session_make_runnable(session);
        return;
    }
    session_end_wait(session);
    wait.kind->resume(session, wait.state);
}

/* Takes the first wait of `unchecked`, and puts it back on waits->all. A resumed session may end
 * and begin any waits, so the callers cannot keep a position in that list. */
static struct session *take_next_session(struct waits *waits, struct list *unchecked)
{
    while (!list_is_empty(unchecked)) {
        struct session *session = CONTAINER_OF(unchecked->next, struct session, wait.link);
        list_remove(&session->wait.link);
        list_push_back(&waits->all, &session->wait.link);
        if (!session->is_closing_soon)
            return session;
    }
    return NULL;
}

void waits_check(struct waits *waits, uint64_t now_us)
{
    struct list unchecked;
    list_move_all(&waits->all, &unchecked);
    waits->deadline_us = WAIT_NO_DEADLINE;
    for (struct session *session; (session = take_next_session(waits, &unchecked)) != NULL;) {
        const struct wait *wait = &session->wait;
        if ((wait->kind->is_over != NULL && wait->kind->is_over(session, wait->state)) ||
            wait->deadline_us <= now_us)
            resume_session(session);
        else
            note_deadline(waits, wait->deadline_us);
    }
}

void waits_end_all(struct waits *waits, const struct wait_kind *kind)
{
    struct list unchecked;
    list_move_all(&waits->all, &unchecked);
    for (struct session *session; (session = take_next_session(waits, &unchecked)) != NULL;) {
        if (session->wait.kind == kind)
            resume_session(session);
    }
}

size_t waits_count_blocked(const struct waits *waits)
{
    size_t count = 0;
    for (const struct list *at = waits->all.next; at != &waits->all; at = at->next)
        count += session_is_blocked(CONTAINER_OF(at, struct session, wait.link));
    return count;
}

bool session_cancel_wait(struct session *session)
{
    const struct wait *wait = &session->wait;
    if (wait->kind == NULL)
        return true;
    if (wait->kind->cancel != NULL && !wait->kind->cancel(session, wait->state))
        return false;
    session_end_wait(session);
    return true;
}

bool session_is_blocked(const struct session *session)
{
    const struct wait_kind *kind = session->wait.kind;
    return kind != NULL && kind->is_blocked != NULL && kind->is_blocked(session);
}

bool session_unblock(struct session *session, const char *error)
{
    const struct wait_kind *kind = session->wait.kind;
    return kind != NULL && kind->unblock != NULL &&
           kind->unblock(session, session->wait.state, error);
}

bool wait_is_always_blocked(const struct session *session)
{
    (void)session;
    return true;
}

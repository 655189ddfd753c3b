#include "server/session/wait.h"

#include "server/session/session.h"

void waits_init(struct waits *waits)
{
    *waits = (struct waits){.deadline_us = WAIT_NO_DEADLINE};
    list_init(&waits->polled);
    list_init(&waits->passive);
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
    bool is_polled = kind->is_over != NULL || deadline_us != WAIT_NO_DEADLINE;
    list_push_back(is_polled ? &waits->polled : &waits->passive, &session->wait.link);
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
    ASSERT(session_has_deadline(session));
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

/* Takes the first wait of `unvisited`, and puts it back on `list`. A resumed session may end and
 * begin any waits, so the callers cannot keep a position in that list. */
static struct session *take_next_session(struct list *unvisited, struct list *list)
{
    while (!list_is_empty(unvisited)) {
        struct session *session = CONTAINER_OF(unvisited->next, struct session, wait.link);
        list_remove(&session->wait.link);
        list_push_back(list, &session->wait.link);
        if (!session->is_closing_soon)
            return session;
    }
    return NULL;
}

void waits_check(struct waits *waits, uint64_t now_us)
{
    ASSERT(!waits->is_visiting);
    struct list unvisited;
    struct session *session;
    list_move_all(&waits->polled, &unvisited);
    waits->deadline_us = WAIT_NO_DEADLINE;
    waits->is_visiting = true;
    while ((session = take_next_session(&unvisited, &waits->polled)) != NULL) {
        const struct wait *wait = &session->wait;
        if ((wait->kind->is_over != NULL && wait->kind->is_over(session, wait->state)) ||
            wait->deadline_us <= now_us)
            resume_session(session);
        else
            note_deadline(waits, wait->deadline_us);
    }
    waits->is_visiting = false;
}

static void end_waits(struct list *unvisited, struct list *list, const struct wait_kind *kind)
{
    struct session *session;
    while ((session = take_next_session(unvisited, list)) != NULL) {
        if (session->wait.kind == kind)
            resume_session(session);
    }
}

void waits_end_all(struct waits *waits, const struct wait_kind *kind)
{
    ASSERT(!waits->is_visiting);
    struct list polled, passive;
    list_move_all(&waits->polled, &polled);
    list_move_all(&waits->passive, &passive);
    waits->is_visiting = true;
    end_waits(&polled, &waits->polled, kind);
    end_waits(&passive, &waits->passive, kind);
    waits->is_visiting = false;
}

static size_t count_blocked(const struct list *list)
{
    size_t count = 0;
    for (const struct list *at = list->next; at != list; at = at->next)
        count += session_is_blocked(CONTAINER_OF(at, struct session, wait.link));
    return count;
}

size_t waits_count_blocked(const struct waits *waits)
{
    return count_blocked(&waits->polled) + count_blocked(&waits->passive);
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

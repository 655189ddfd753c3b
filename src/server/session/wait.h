/* The one way in which a request waits. A session has at most one wait. The component that begins
 * the wait describes it by a constant struct wait_kind. This file has what all waits share: the
 * deadline, CLIENT UNBLOCK, and the end of the session.
 *
 *                      the request     ends by                       and then
 *   session_wait       has begun       is_over, deadline,            kind->resume completes it
 *                                      waits_end_all
 *   session_wait_for   has begun       session_end_wait              the caller completes it
 *   session_delay      has not begun   like session_wait, or         it is executed anew
 *                                      session_make_runnable
 *
 * A session executes no other request while it waits. */
#pragma once

#include <stdint.h>

#include "base/util/assert.h"
#include "base/util/list.h"

struct session;

#define WAIT_NO_DEADLINE UINT64_MAX

/* What a node that stops does with a waiting request. */
enum wait_at_stop {
    WAIT_STOP_ANSWERS, /* The connection is closed after the reply, or at once if it is blocked. */
    WAIT_STOP_CLOSES,  /* The connection is closed at once. */
    WAIT_STOP_KEEPS,   /* The connection stays open until the process ends. */
};

/* Each function may be NULL, but session_wait needs `resume`. `state` is the argument of
 * session_wait. */
struct wait_kind {
    const char *name; /* what the request waits for, as one word; CLIENT EXPLAIN shows it */
    /* Returns whether the wait has ended. Called in each turn, after log entries were applied. */
    bool (*is_over)(struct session *session, void *state);
    /* Called after the wait has ended. Completes the request, or begins another wait. */
    void (*resume)(struct session *session, void *state);
    /* Called instead of `resume` if the session ends. Returns false if the request cannot be
     * cancelled: the wait then continues, and the session is orphaned. */
    bool (*cancel)(struct session *session, void *state);
    /* Returns whether the client counts as blocked, as in BLPOP. NULL: it does not. */
    bool (*is_blocked)(const struct session *session);
    /* CLIENT UNBLOCK: makes the request end with this error, or as after its timeout if the error
     * is NULL. Returns false if the request is not blocked. */
    bool (*unblock)(struct session *session, void *state, const char *error);
    enum wait_at_stop at_stop;
    /* The request may have deleted its own user. Its reply is sent before the session is closed. */
    bool outlives_user;
};

struct wait {
    const struct wait_kind *kind; /* NULL: the session does not wait */
    void *state;
    uint64_t deadline_us; /* in microseconds since boot */
    struct list link;     /* on waits->polled or waits->passive */
};

/* The waits of session_wait and session_delay. */
struct waits {
    struct list polled;   /* waits with is_over or a deadline */
    struct list passive;  /* the other waits, which cost nothing per turn */
    uint64_t deadline_us; /* not later than the earliest deadline */
    bool is_visiting;     /* waits_check or waits_end_all has taken waits from their list */
};

void waits_init(struct waits *waits);

/* Returns whether waits_check may find a wait that has ended. */
static inline bool waits_need_check(const struct waits *waits)
{
    return !list_is_empty(&waits->polled);
}

/* waits_check ends the waits that are over or whose deadline has passed, and is called in each
 * turn. O(polled waits). waits_end_all ends all waits of this kind. O(waits).
 *
 * Both begin with the oldest wait. They skip sessions that are about to be closed, and the waits
 * that `resume` begins. The functions of a kind must not call them. */
void waits_check(struct waits *waits, uint64_t now_us);
void waits_end_all(struct waits *waits, const struct wait_kind *kind);

/* Returns the number of blocked sessions among these waits. O(waits). */
size_t waits_count_blocked(const struct waits *waits);

/* Lets the request wait that the session is executing. `state` belongs to the functions of the
 * kind: `resume` or `cancel` frees it. */
void session_wait(struct session *session, const struct wait_kind *kind, void *state,
                  uint64_t deadline_us);

/* Like session_wait, for a wait that its owner ends at an event. It costs nothing per turn. */
void session_wait_for(struct session *session, const struct wait_kind *kind);

/* Lets a request wait that has had no effect yet. kind->resume is not used. */
void session_delay(struct session *session, const struct wait_kind *kind, uint64_t deadline_us);

/* Returns whether the session has a wait with a deadline. */
bool session_has_deadline(const struct session *session);

/* Changes the deadline of the wait. REQUIRES: session_has_deadline. */
void session_set_deadline(struct session *session, uint64_t deadline_us);

/* Ends the wait without calling any function of its kind. */
void session_end_wait(struct session *session);

/* Ends the wait of a session that ends, if there is one. Returns the result of kind->cancel. */
MUST_USE bool session_cancel_wait(struct session *session);

/* Returns whether the client is blocked: in a command such as BLPOP or WAIT, or by CLIENT PAUSE. */
bool session_is_blocked(const struct session *session);

/* See wait_kind.unblock. Returns false if the session does not wait. */
bool session_unblock(struct session *session, const char *error);

/* For wait_kind.is_blocked: returns true. */
bool wait_is_always_blocked(const struct session *session);

/* While a node is frozen, the kernel still accepts connections and requests. A client may give up,
 * and write a newer value through another node. The old request would overwrite this value when
 * the node continues. So after a long pause, the front ends drop the requests of closed
 * connections, unless they have begun. Those that have begun are not sent to another node any more.
 * Without a pause, a client may send its requests and close at once. */
#pragma once

#include "server/session/session.h"

enum { PAUSE_DOUBT_US = 1000 * 1000 }; /* For so long, input may still come from before a pause. */

/* To be called once in each turn, before any request is executed. */
void pauses_notice(struct sessions *sessions);

/* Returns whether the present turn, which has lasted turn_us, is itself a pause. */
bool pause_is_under_way(const struct sessions *sessions, uint64_t turn_us);

static inline bool pause_is_recent(const struct sessions *sessions)
{
    return sessions->paused_until_us != 0 &&
           sessions->now.boot_us - sessions->paused_until_us <= PAUSE_DOUBT_US;
}

/* Makes the session execute no further request. */
void pause_drop_requests(struct session *session);

#include "server/session/pauses.h"

#include "exec/state/leader.h"

enum { PAUSE_MIN_US = 2 * 1000 * 1000 }; /* from turn to turn; an idle loop sleeps for much less */

void pauses_notice(struct sessions *sessions)
{
    uint64_t now_us = sessions->now.boot_us, last_us = sessions->last_turn_us;
    sessions->last_turn_us = now_us;
    if (last_us != 0 && now_us - last_us > PAUSE_MIN_US && !leader_is_single_node(sessions->exec))
        sessions->paused_until_us = now_us;
}

bool pauses_mark_left_clients(struct sessions *sessions, uint64_t turn_us)
{
    if (turn_us <= PAUSE_MIN_US && sessions->paused_until_us != sessions->now.boot_us)
        return false;
    for (struct list *at = sessions->all.next; at != &sessions->all; at = at->next) {
        struct session *session = CONTAINER_OF(at, struct session, all_link);
        const struct front_end_functions *functions = session->front_end->functions;
        session->has_left_in_pause |= functions->has_left != NULL && functions->has_left(session);
    }
    return true;
}

void pause_drop_requests(struct session *session)
{
    session_log_close_reason(
        session, LOG_LEVEL_VERBOSE,
        "it has left during a pause of this node, so its requests are dropped");
    session_close_after_output(session);
}

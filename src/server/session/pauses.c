#include "server/session/pauses.h"

#include "exec/state/leader.h"

enum { PAUSE_MIN_US = 2 * 1000 * 1000 }; /* from turn to turn; an idle loop sleeps for much less */

bool pause_is_under_way(const struct sessions *sessions, uint64_t turn_us)
{
    return turn_us > PAUSE_MIN_US && !leader_is_single_node(sessions->exec);
}

void pauses_notice(struct sessions *sessions)
{
    uint64_t now_us = sessions->now.boot_us, last_us = sessions->last_turn_us;
    sessions->last_turn_us = now_us;
    if (last_us == 0 || !pause_is_under_way(sessions, now_us - last_us))
        return;
    sessions->paused_until_us = now_us;
    sessions->is_checking_clients = true;
}

void pause_drop_requests(struct session *session)
{
    session_log_close_reason(
        session, LOG_LEVEL_VERBOSE,
        "it has left during a pause of this node, so its requests are dropped");
    session_close_after_output(session);
}

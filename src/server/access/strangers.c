#include "server/access/strangers.h"

#include "base/config/config.h"
#include "server/access/login.h"

static struct session *session_of(struct list *link)
{
    return CONTAINER_OF(link, struct session, stranger_link);
}

void strangers_add(struct session *session)
{
    if (!session->login.is_authenticated && !session->is_closing_soon)
        list_push_back(&session->sessions->strangers, &session->stranger_link);
}

static void close_stranger(struct session *session, const char *why)
{
    session_log_close_reason(session, LOG_LEVEL_VERBOSE, why);
    session_close_soon(session);
}

/* The list also has clients that need no password, but arrived while the users were stale. */
void strangers_close_overdue(struct sessions *sessions)
{
    uint64_t timeout_us = (uint64_t)sessions->config->login_timeout_s * 1000000;
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &sessions->strangers) {
        struct session *session = session_of(at);
        if (timeout_us == 0 || session->created_us == 0 ||
            session->created_us + timeout_us > sessions->now.boot_us)
            return;
        if (!login_is_required(session))
            continue;
        stats_count(sessions->stats, STAT_TIMEOUT_CLOSES, 1);
        close_stranger(session, "it has not logged in within login-timeout");
    }
}

bool strangers_may_time_out(const struct sessions *sessions)
{
    return sessions->config->login_timeout_s > 0 && !list_is_empty(&sessions->strangers);
}

bool strangers_close_oldest(struct sessions *sessions)
{
    for (struct list *at = sessions->strangers.next; at != &sessions->strangers; at = at->next) {
        if (login_is_required(session_of(at))) {
            close_stranger(session_of(at), "it has not logged in, and maxclients is reached");
            return true;
        }
    }
    return false;
}

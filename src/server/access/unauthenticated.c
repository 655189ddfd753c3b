#include "server/access/unauthenticated.h"

#include "base/config/config.h"
#include "server/access/login.h"

static struct session *session_of(struct list *link)
{
    return CONTAINER_OF(link, struct session, unauthenticated_link);
}

void unauthenticated_add(struct session *session)
{
    if (session->is_closing_soon)
        return;
    if (session->peer.side_port != NULL)
        list_push_back(&session->sessions->of_side_ports, &session->side_port_link);
    if (!session->login.is_authenticated)
        list_push_back(&session->sessions->unauthenticated, &session->unauthenticated_link);
}

static void close_client(struct session *session, const char *why)
{
    session_log_close_reason(session, LOG_LEVEL_VERBOSE, why);
    session_close_soon(session);
}

/* The list also has clients that need no password, but arrived while the users were stale. */
void unauthenticated_close_overdue(struct sessions *sessions)
{
    uint64_t timeout_us = (uint64_t)sessions->config->login_timeout_s * 1000000;
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &sessions->unauthenticated) {
        struct session *session = session_of(at);
        if (timeout_us == 0 || session->created_us == 0 ||
            session->created_us + timeout_us > sessions->now.boot_us)
            return;
        if (!login_is_required(session))
            continue;
        stats_count(sessions->stats, STAT_TIMEOUT_CLOSES, 1);
        close_client(session, "it has not logged in within login-timeout");
    }
}

bool unauthenticated_may_time_out(const struct sessions *sessions)
{
    return sessions->config->login_timeout_s > 0 && !list_is_empty(&sessions->unauthenticated);
}

/* Everybody may use a side port without a password. Its clients stay as long as they like, but must
 * not keep out those who have the password for the data. */
static struct session *find_oldest_of_open_side_port(struct sessions *sessions)
{
    if (list_is_empty(&sessions->of_side_ports) || users_is_login_optional(&sessions->users))
        return NULL;
    struct session *session =
        CONTAINER_OF(sessions->of_side_ports.next, struct session, side_port_link);
    return login_is_required(session) ? NULL : session;
}

static struct session *find_oldest_without_login(struct sessions *sessions)
{
    for (struct list *at = sessions->unauthenticated.next; at != &sessions->unauthenticated;
         at = at->next) {
        if (login_is_required(session_of(at)))
            return session_of(at);
    }
    return NULL;
}

/* Only the age decides. A pool opens its connections before it logs in, so each of them would
 * otherwise replace the one before it. */
bool unauthenticated_close_oldest(struct sessions *sessions)
{
    struct session *waiting = find_oldest_without_login(sessions);
    struct session *open = find_oldest_of_open_side_port(sessions);
    if (waiting != NULL && (open == NULL || waiting->id < open->id))
        close_client(waiting, "it has not logged in, and maxclients is reached");
    else if (open != NULL)
        close_client(open, "its port has no password, and maxclients is reached");
    return waiting != NULL || open != NULL;
}

uint64_t unauthenticated_oldest_us(struct sessions *sessions)
{
    const struct session *oldest = find_oldest_without_login(sessions);
    return oldest == NULL || oldest->created_us == 0 ? UINT64_MAX : oldest->created_us;
}

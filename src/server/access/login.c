#include "server/access/login.h"

#include "server/resp/accept.h"
#include "server/push/monitor.h"
#include "server/commands/pubsub_commands.h"
#include "server/state.h"

void login_begin(struct session *session)
{
    struct server *server = session->server;
    users_set_client_account(session, server->users.standard);
    session->is_login_unconfirmed = stale_users_doubt_login(server);
    session->is_authenticated = !server->stale_users.are_stale && users_is_login_optional(server);
}

static bool has_forbidden_monitor(const struct session *session)
{
    if (list_is_empty(&session->monitor_link))
        return false;
    const struct bytes name = BYTES_LITERAL("monitor");
    const struct command_table *table = command_table_before_renames(session->server->table);
    struct acl_request request = {command_table_find(table, name), NULL, &name, 1};
    int position;
    return users_check_permission(session, &request, &position) != ACL_PERMITTED;
}

static bool may_subscribe(const struct account *account, const struct topic *topic)
{
    return account->exists && !account->change.is_deleted &&
           acl_user_permits_channel(&account->user, topic_name(topic),
                                    topic->kind == TOPIC_PATTERN);
}

static void end_forbidden_subscriptions(struct session *session)
{
    struct list *at, *after;
    for (int kind = 0; kind < TOPIC_KINDS && session->subscriber != NULL; kind++) {
        LIST_FOR_EACH(at, after, &session->subscriber->topics[kind])
        {
            struct subscription *one = CONTAINER_OF(at, struct subscription, by_subscriber);
            if (!may_subscribe(session->account, one->topic))
                pubsub_end_subscription(session, one);
        }
    }
}

void sessions_log_in(struct session *session, struct account *account)
{
    ASSERT(account->exists);
    users_set_client_account(session, account);
    session->is_authenticated = true;
    session->is_login_unconfirmed = stale_users_doubt_login(session->server);
    if (has_forbidden_monitor(session))
        monitor_stop(session);
    end_forbidden_subscriptions(session);
}

/* ---- changed users ---- */

static bool has_lost_topic(const struct account *account, const struct topic *topic)
{
    return account->change.is_changed && !may_subscribe(account, topic);
}

/* A subscription needs the permission of the user who has made it, and that of the present user of
 * the connection. */
static bool has_lost_subscription(const struct session *session)
{
    for (int kind = 0; kind < TOPIC_KINDS && session->subscriber != NULL; kind++) {
        const struct list *own = &session->subscriber->topics[kind];
        for (const struct list *at = own->next; at != own; at = at->next) {
            const struct subscription *one = CONTAINER_OF(at, struct subscription, by_subscriber);
            if (has_lost_topic(session->account, one->topic) ||
                has_lost_topic(one->creator, one->topic))
                return true;
        }
    }
    return false;
}

/* As in Redis, a login stays valid if its password is removed or its user is disabled. An
 * unconfirmed login does not, because the change may have been made before the login. */
static bool has_lost_login(const struct session *session)
{
    const struct account_change *change = &session->account->change;
    return change->is_deleted || (change->has_lost_password && session->is_login_unconfirmed &&
                                  session->is_authenticated);
}

/* The client may wait for the reply to this very change, as after ACL DELUSER of its own user. It
 * then receives this reply, but no more messages, and executes no further request. */
static void end_connection(struct session *session)
{
    bool awaits_change =
        session->request_state == REQUEST_WAITING &&
        (session->wait.kind->outlives_user || exec_request_changes_records(&session->request));
    if (awaits_change)
        session->is_closing = true;
    else
        session_close_soon(session);
}

void sessions_apply_user_changes(struct server *server)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &server->clients)
    {
        struct session *session = CONTAINER_OF(at, struct session, all_link);
        if (has_lost_login(session) || has_forbidden_monitor(session) ||
            has_lost_subscription(session))
            end_connection(session);
    }
    for (size_t i = 0; i < server->users.count; i++)
        server->users.accounts[i]->change = (struct account_change){0};
}

/* ---- stale users ---- */

void sessions_doubt_new_logins(struct server *server)
{
    ASSERT(server->stale_users.are_stale);
    for (struct list *at = server->clients.prev; at != &server->clients; at = at->prev) {
        struct session *session = CONTAINER_OF(at, struct session, all_link);
        if (session->created_us != 0)
            return;
        login_begin(session);
    }
}

void sessions_confirm_logins(struct server *server)
{
    ASSERT(!server->stale_users.are_stale);
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &server->clients)
    {
        struct session *session = CONTAINER_OF(at, struct session, all_link);
        if (!session->is_login_unconfirmed || session->is_closing_soon)
            continue;
        session->is_login_unconfirmed = false;
        session->is_authenticated |= users_is_login_optional(server);
        admission_apply_protected_mode(session);
    }
}

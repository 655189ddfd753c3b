#include "server/session/login.h"

#include "server/resp/accept.h"
#include "server/push/monitor.h"
#include "server/commands/pubsub_commands.h"
#include "server/state.h"

void sessions_begin(struct client *client)
{
    struct server *server = client->server;
    users_set_client_account(client, server->users.standard);
    client->is_login_unconfirmed = stale_users_doubt_login(server);
    client->is_authenticated = !server->stale_users.are_stale && users_is_login_optional(server);
}

static bool has_forbidden_monitor(const struct client *client)
{
    if (list_is_empty(&client->monitor_link))
        return false;
    const struct bytes name = BYTES_LITERAL("monitor");
    const struct command_table *table = command_table_before_renames(client->server->table);
    struct acl_request request = {command_table_find(table, name), NULL, &name, 1};
    int position;
    return users_check_permission(client, &request, &position) != ACL_PERMITTED;
}

static bool may_subscribe(const struct account *account, const struct topic *topic)
{
    return account->exists && !account->change.is_deleted &&
           acl_user_permits_channel(&account->user, topic_name(topic),
                                    topic->kind == TOPIC_PATTERN);
}

static void end_forbidden_subscriptions(struct client *client)
{
    struct list *at, *after;
    for (int kind = 0; kind < TOPIC_KINDS && client->subscriber != NULL; kind++) {
        LIST_FOR_EACH(at, after, &client->subscriber->topics[kind])
        {
            struct subscription *one = CONTAINER_OF(at, struct subscription, by_subscriber);
            if (!may_subscribe(client->account, one->topic))
                pubsub_end_subscription(client, one);
        }
    }
}

void sessions_log_in(struct client *client, struct account *account)
{
    ASSERT(account->exists);
    users_set_client_account(client, account);
    client->is_authenticated = true;
    client->is_login_unconfirmed = stale_users_doubt_login(client->server);
    if (has_forbidden_monitor(client))
        monitor_stop(client);
    end_forbidden_subscriptions(client);
}

/* ---- changed users ---- */

static bool has_lost_topic(const struct account *account, const struct topic *topic)
{
    return account->change.is_changed && !may_subscribe(account, topic);
}

/* A subscription needs the permission of the user who has made it, and that of the present user of
 * the connection. */
static bool has_lost_subscription(const struct client *client)
{
    for (int kind = 0; kind < TOPIC_KINDS && client->subscriber != NULL; kind++) {
        const struct list *own = &client->subscriber->topics[kind];
        for (const struct list *at = own->next; at != own; at = at->next) {
            const struct subscription *one = CONTAINER_OF(at, struct subscription, by_subscriber);
            if (has_lost_topic(client->account, one->topic) ||
                has_lost_topic(one->creator, one->topic))
                return true;
        }
    }
    return false;
}

/* As in Redis, a login stays valid if its password is removed or its user is disabled. An
 * unconfirmed login does not, because the change may have been made before the login. */
static bool has_lost_login(const struct client *client)
{
    const struct account_change *change = &client->account->change;
    return change->is_deleted || (change->has_lost_password && client->is_login_unconfirmed &&
                                  client->is_authenticated && client->proxy == NULL);
}

/* The client may wait for the reply to this very change, as after ACL DELUSER of its own user. It
 * then receives this reply, but no more messages, and executes no further request. */
static void end_connection(struct client *client)
{
    bool awaits_change =
        client->request_state == REQUEST_WAITING &&
        (client->confirmation != NULL ? (client->request.command->runs & RUN_LOCAL) == 0
                                      : exec_request_changes_records(&client->request));
    if (awaits_change)
        client->is_closing = true;
    else
        client_close_soon(client);
}

void sessions_apply_user_changes(struct server *server)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &server->clients)
    {
        struct client *client = CONTAINER_OF(at, struct client, all_link);
        if (has_lost_login(client) || has_forbidden_monitor(client) ||
            has_lost_subscription(client))
            end_connection(client);
    }
    for (size_t i = 0; i < server->users.count; i++)
        server->users.accounts[i]->change = (struct account_change){0};
}

/* ---- stale users ---- */

void sessions_doubt_new_logins(struct server *server)
{
    ASSERT(server->stale_users.are_stale);
    for (struct list *at = server->clients.prev; at != &server->clients; at = at->prev) {
        struct client *client = CONTAINER_OF(at, struct client, all_link);
        if (client->created_us != 0)
            return;
        sessions_begin(client);
    }
}

void sessions_confirm_logins(struct server *server)
{
    ASSERT(!server->stale_users.are_stale);
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &server->clients)
    {
        struct client *client = CONTAINER_OF(at, struct client, all_link);
        if (!client->is_login_unconfirmed || client->is_closing_soon)
            continue;
        client->is_login_unconfirmed = false;
        client->is_authenticated |= users_is_login_optional(server);
        admission_apply_protected_mode(client);
    }
}

#include "server/access/login.h"

#include "base/codec/hmac.h"
#include "exec/catalog/owner.h"
#include "exec/exec.h"
#include "server/access/protected_mode.h"
#include "server/push/monitor.h"
#include "server/push/pubsub.h"
#include "server/session/session.h"

void login_begin(struct logins *logins, struct session *session)
{
    struct users *users = &logins->sessions->users;
    if (session->peer.side_port != NULL) {
        session_set_login(session,
                          (struct login){&users->sentinel, !login_is_required(session), false});
        return;
    }
    struct login login = {
        .user = users->standard,
        .is_authenticated = !logins->stale_users.are_stale && users_is_login_optional(users),
        .is_unconfirmed = stale_users_doubt_login(logins),
    };
    session_set_login(session, login);
}

bool login_is_required(const struct session *session)
{
    const struct side_port *port = session->peer.side_port;
    return port != NULL ? (*port->password)[0] != 0
                        : !users_is_login_optional(&session->sessions->users);
}

/* Hashes are compared, so that the duration does not depend on the correct password. */
bool login_accept_side_password(struct session *session, struct bytes password)
{
    ASSERT(session->peer.side_port != NULL);
    const struct bytes key = BYTES_LITERAL("password");
    uint8_t expected[HMAC_SIZE], found[HMAC_SIZE];
    hmac_sha256(key, bytes_of_string(*session->peer.side_port->password), expected);
    hmac_sha256(key, password, found);
    if (login_is_required(session) && !hmac_equal(expected, found))
        return false;
    session_set_login(session, (struct login){session->login.user, true, false});
    return true;
}

static bool has_forbidden_monitor(const struct session *session)
{
    if (list_is_empty(&session->monitor_link))
        return false;
    const struct bytes name = BYTES_LITERAL("monitor");
    const struct command_table *table = command_table_before_renames(session->sessions->table);
    struct acl_request request = {command_table_find(table, name), NULL, &name, 1};
    int position;
    return users_check_permission(session, &request, &position) != ACL_PERMITTED;
}

static bool may_subscribe(const struct user *user, const struct topic *topic)
{
    return user->exists && !user->change.is_deleted &&
           acl_user_permits_channel(&user->permissions, topic_name(topic),
                                    topic->kind == TOPIC_PATTERN);
}

static void end_forbidden_subscriptions(struct logins *logins, struct session *session)
{
    struct list *at, *after;
    for (int kind = 0; kind < TOPIC_KINDS && session->subscriber != NULL; kind++) {
        LIST_FOR_EACH(at, after, &session->subscriber->topics[kind]) {
            struct subscription *one = CONTAINER_OF(at, struct subscription, by_subscriber);
            if (!may_subscribe(session->login.user, one->topic))
                pubsub_end_subscription(logins->pubsub, session, one);
        }
    }
}

void login_accept(struct logins *logins, struct session *session, struct user *user)
{
    ASSERT(user->exists);
    session_set_login(session, (struct login){user, true, stale_users_doubt_login(logins)});
    if (has_forbidden_monitor(session))
        monitor_stop(session);
    end_forbidden_subscriptions(logins, session);
}

/* ---- changed users ---- */

static bool has_lost_topic(const struct user *user, const struct topic *topic)
{
    return user->change.is_changed && !may_subscribe(user, topic);
}

/* A subscription needs the permission of the user who has made it, and that of the present user of
 * the connection. */
static bool has_lost_subscription(const struct session *session)
{
    for (int kind = 0; kind < TOPIC_KINDS && session->subscriber != NULL; kind++) {
        const struct list *own = &session->subscriber->topics[kind];
        for (const struct list *at = own->next; at != own; at = at->next) {
            const struct subscription *one = CONTAINER_OF(at, struct subscription, by_subscriber);
            if (has_lost_topic(session->login.user, one->topic) ||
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
    const struct user_change *change = &session->login.user->change;
    return change->is_deleted || (change->has_lost_password && session->login.is_unconfirmed &&
                                  session->login.is_authenticated);
}

/* The client may wait for the reply to this very change, as after ACL DELUSER of its own user. It
 * then receives this reply, but no more messages, and executes no further request. */
static void end_connection(struct session *session)
{
    bool awaits_change =
        session->request_state == REQUEST_WAITING &&
        (session->wait.kind->outlives_user || request_changes_catalog(session->request));
    if (awaits_change)
        session_close_after_output(session);
    else
        session_close_soon(session);
}

static void apply_user_changes(void *context)
{
    struct logins *logins = context;
    struct sessions *sessions = logins->sessions;
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &sessions->all) {
        struct session *session = CONTAINER_OF(at, struct session, all_link);
        if (has_lost_login(session) || has_forbidden_monitor(session) ||
            has_lost_subscription(session))
            end_connection(session);
    }
    users_forget_changes(&sessions->users);
    users_continue_saving(&sessions->users);
}

static void apply_user_entry(void *context, const struct catalog_entry *entry)
{
    struct logins *logins = context;
    users_apply_entry(&logins->sessions->users, entry);
}

static void apply_load_entry(void *context, const struct catalog_entry *entry)
{
    struct logins *logins = context;
    users_apply_load_entry(&logins->sessions->users, entry);
}

void logins_init(struct logins *logins, struct sessions *sessions, struct pubsub *pubsub)
{
    *logins = (struct logins){.sessions = sessions, .pubsub = pubsub};
    catalog_owner_set_handler(
        exec_catalog_owner(sessions->exec), CATALOG_USER,
        (struct catalog_handler){apply_user_entry, apply_user_changes, logins});
    catalog_owner_set_handler(
        exec_catalog_owner(sessions->exec), CATALOG_ACL_LOAD,
        (struct catalog_handler){apply_load_entry, apply_user_changes, logins});
}

/* ---- stale users ---- */

void logins_doubt_new(struct logins *logins)
{
    ASSERT(logins->stale_users.are_stale);
    struct sessions *sessions = logins->sessions;
    for (struct list *at = sessions->all.prev; at != &sessions->all; at = at->prev) {
        struct session *session = CONTAINER_OF(at, struct session, all_link);
        if (session->created_us != 0)
            return;
        login_begin(logins, session);
    }
}

void logins_confirm(struct logins *logins)
{
    ASSERT(!logins->stale_users.are_stale);
    struct sessions *sessions = logins->sessions;
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &sessions->all) {
        struct session *session = CONTAINER_OF(at, struct session, all_link);
        if (!session->login.is_unconfirmed || session->is_closing_soon)
            continue;
        bool is_authenticated =
            session->login.is_authenticated || users_is_login_optional(&sessions->users);
        session_set_login(session, (struct login){session->login.user, is_authenticated, false});
        protected_mode_apply(session);
    }
}

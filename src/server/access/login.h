/* What a connection holds because of its user: its login, its subscriptions and MONITOR. Each of
 * them ends with the permission for it. */
#pragma once

#include "server/access/stale_users.h"

struct pubsub;

struct logins {
    struct sessions *sessions;
    struct pubsub *pubsub;
    struct stale_users stale_users;
};

/* Registers the handler for the catalog entries of users. It closes the connections that have lost
 * a permission which they use: O(clients + subscriptions). */
void logins_init(struct logins *logins, struct sessions *sessions, struct pubsub *pubsub);

/* Gives a new or reset connection the user "default". The connection is logged in if this user
 * needs no password. While the users are stale (stale_users.h), this is decided later. */
void login_begin(struct logins *logins, struct session *session);

/* Returns whether a connection that is not logged in must send a password. */
bool login_is_required(const struct session *session);

/* Logs a client of a side port in. Returns false if the port has another password. */
MUST_USE bool login_accept_side_password(struct session *session, struct bytes password);

/* Logs the client in as a user whose password it has sent. Ends MONITOR and the subscriptions that
 * this user is not permitted. */
void login_accept(struct logins *logins, struct session *session, struct user *user);

/* To be called when the users become stale, before the new connections of this turn execute
 * requests. Their logins become unconfirmed. */
void logins_doubt_new(struct logins *logins);

/* To be called when the users are confirmed again. Decides the unconfirmed logins. O(clients). */
void logins_confirm(struct logins *logins);

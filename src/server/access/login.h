/* What a connection holds because of its user: its login, its subscriptions and MONITOR. Each of
 * them ends with the permission for it. */
#pragma once

struct account;
struct session;
struct server;

/* Gives a new or reset connection the user "default". The connection is logged in if this user
 * needs no password. While the users are stale (stale_users.h), this is decided later. */
void login_begin(struct session *session);

/* Logs the client in as a user whose password it has sent. Ends MONITOR and the subscriptions that
 * this user is not permitted. */
void sessions_log_in(struct session *session, struct account *account);

/* Closes the connections that have lost a permission which they use (account.change), and resets
 * the changes of all accounts. O(clients + subscriptions). */
void sessions_apply_user_changes(struct server *server);

/* To be called when the users become stale, before the new connections of this turn execute
 * requests. Their logins become unconfirmed. */
void sessions_doubt_new_logins(struct server *server);

/* To be called when the users are confirmed again. Decides the unconfirmed logins. O(clients). */
void sessions_confirm_logins(struct server *server);

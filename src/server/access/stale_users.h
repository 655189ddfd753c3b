/* The users of a node are *stale* if ACL SETUSER, DELUSER or LOAD may have changed them without the
 * node having applied this: from its start until it has caught up with the first shard, and when it
 * has not been up to date for some seconds. Such a node must not execute requests with the rights
 * that it knows, but operators must be able to examine it. So it distinguishes:
 *
 *   - Requests for a shard that another node leads are forwarded or redirected, because the leader
 *     checks their permissions. No replica answers them.
 *   - Commands that only show the state of this node or concern the connection (PING, INFO, RAFT
 *     INFO, SELECT) are executed.
 *   - All other requests wait until the users are up to date, but at most for forward-timeout.
 *     Then they are refused, with two exceptions for users that only the configuration defines:
 *     AUTH is accepted, and so are administrative commands from this machine.
 *     Requests that other nodes have forwarded wait, too. This is rare, because a node transfers
 *     its shards before its users become stale (raft/health/level.c).
 *
 * A login in this time is *unconfirmed* (login.h). If it needed no password, the leader of a
 * forwarded request checks whether this is still true. If it needed one, nothing is forwarded. */
#pragma once

#include "server/session/session.h"

struct logins;
struct catalog;

#define STALE_USERS_ERROR                                                                          \
    "CLUSTERDOWN This node cannot confirm with a leader that its users are up to date"

/* All zero: the users never become stale, as in tests without a node. */
struct stale_users {
    bool are_stale;
    bool is_logged;  /* They have been stale for forward-timeout, and the log has a warning. */
    bool has_leader; /* This node knows the leader of the first shard. */
    /* When the users were last known to be up to date, in microseconds since boot; 0: never. */
    uint64_t confirmed_us;
    uint64_t since_us; /* when they became stale, in microseconds since boot; 0: at the start */
    uint64_t leader_since_us; /* since when the node has had both stale users and a leader */
    uint64_t doubted_us; /* the last unconfirmed login while the users were not stale; 0: none */
    uint64_t retry_us;   /* when the waiting requests are checked again */
};

/* See server_doubt_users, server_confirm_users and server_has_old_users in server/server.h. */
void stale_users_doubt(struct logins *logins, struct catalog *unapplied);
void stale_users_confirm(struct logins *logins, uint64_t time_us, bool has_leader);
bool stale_users_are_old(const struct logins *logins);

/* Decides whether the users are stale. To be called in each turn, after the catalog entries were
 * applied and before requests are executed. */
void stale_users_update(struct logins *logins);

/* Returns whether a login that is made now is unconfirmed. This is also the case before the users
 * are stale, as soon as their confirmation is overdue. Otherwise a password that was removed in
 * this time would give access for as long as the connection lasts. */
bool stale_users_doubt_login(struct logins *logins);

/* Returns whether the client's request must not be executed now. REQUIRES: are_stale. */
bool stale_users_prevent_request(const struct logins *logins, const struct session *session,
                                 const struct command *command);

/* Returns whether the client has logged in with a password that may be outdated. The leader of a
 * forwarded request checks permissions, but no passwords. So an administrative command that
 * stale_users_prevent_request has accepted for this node must still not be forwarded. */
bool stale_users_prevent_forwarding(const struct logins *logins, const struct session *session);

/* Returns whether a command with TRAIT_REPORTS must not be executed for the client as a part of its
 * request, on this node or with leaves_node on another one. */
bool stale_users_prevent_report(const struct logins *logins, const struct session *session,
                                const struct acl_request *report, bool leaves_node);

/* Lets a prevented request wait. Returns false if it must be refused instead. */
bool stale_users_delay_request(const struct logins *logins, struct session *session);

/* Returns the error for a prevented request that cannot wait any longer. */
const char *stale_users_find_error(const struct logins *logins, const struct command *command);

/* Returns whether AUTH for this user must be refused, whatever the password is. */
bool stale_users_prevent_login(const struct logins *logins, struct bytes name);

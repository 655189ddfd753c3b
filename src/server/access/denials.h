/* Counts refused logins and commands, and adds them to ACL LOG with the line of their client. */
#pragma once

#include "server/session/users.h"

/* Checks a name and a password. Returns the user, or NULL if the login is refused, which is counted
 * and logged. */
struct user *denials_check_password(struct session *session, struct bytes name,
                                    struct bytes password);

/* Counts and logs a refused login. object: the command, or the id of an access key. */
void denials_log_failed_login(struct session *session, struct bytes object, struct bytes user);

/* denials_log adds the denial to ACL LOG; context is "toplevel", "multi" or "lua".
 * users_append_denial_text appends the error text of Redis. */
void denials_log(struct session *session, const struct acl_request *request, enum acl_denial denial,
                 int position, const char *context);

/* Returns whether the user may run the current command and read all keys, and logs a denial. This
 * is for commands that deliver the whole data set or its changes. Such a copy could not be complete
 * for a user with key patterns, because RENAME and FLUSHALL cross the patterns. */
bool denials_may_read_all_keys(struct session *session);

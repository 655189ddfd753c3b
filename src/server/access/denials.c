#include "server/access/denials.h"

#include "commands/acl/log.h"
#include "server/access/audit.h"
#include "server/access/client_line.h"
#include "server/session/session.h"

static void add_to_acl_log(struct session *session, struct acl_event event)
{
    struct buf info = {0};
    client_append_line(session, session->database, &info);
    event.client = buf_bytes(&info);
    event.now_ms = session->sessions->now.wall_us / 1000;
    users_log_event(&session->sessions->users, &event);
    buf_free(&info);
}

void denials_log_failed_login(struct session *session, struct bytes object, struct bytes user)
{
    stats_count(session->sessions->stats, STAT_WRONG_PASSWORDS, 1);
    audit_record_failed_login(session, user);
    struct acl_event event = {
        .denial = ACL_DENIED_AUTH, .context = "toplevel", .object = object, .user = user};
    add_to_acl_log(session, event);
}

struct user *denials_check_password(struct session *session, struct bytes name,
                                    struct bytes password)
{
    struct sessions *sessions = session->sessions;
    struct user *user = users_find(&sessions->users, name);
    /* The check of an unknown user takes as long as that of an existing one, so attackers cannot
     * find out which users exist. */
    const struct acl_user *permissions =
        user != NULL ? &user->permissions : &sessions->users.standard->permissions;
    bool is_right = acl_user_has_password(permissions, password);
    if (user != NULL && is_right && permissions->is_on)
        return user;
    denials_log_failed_login(session, session->request->argv[0], name);
    return NULL;
}

void denials_log(struct session *session, const struct acl_request *request, enum acl_denial denial,
                 int position, const char *context)
{
    struct buf name = {0};
    ASSERT(denial != ACL_PERMITTED && denial != ACL_DENIED_AUTH);
    if (denial == ACL_DENIED_SORT_BY || denial == ACL_DENIED_SORT_GET)
        return; /* Redis does not log these denials either. */
    audit_record_denial(session, &(struct queued){request->command, request->argv, request->argc});
    command_append_name(request->command, request->container, &name);
    struct acl_event event = {
        .denial = denial,
        .context = context,
        .object = denial == ACL_DENIED_COMMAND ? buf_bytes(&name) : request->argv[position],
        .user = buf_bytes(&session->login.user->name),
    };
    add_to_acl_log(session, event);
    buf_free(&name);
}

bool denials_may_read_all_keys(struct session *session)
{
    const struct user *user = session->login.user;
    const struct acl_request request = {.command = session->last_command,
                                        .container = session->last_container,
                                        .argv = session->request->argv,
                                        .argc = session->last_container == NULL ? 1 : 2};
    if (user->is_unrestricted)
        return true;
    for (size_t i = 0; user->exists && i < user->permissions.selector_count; i++) {
        const struct acl_selector *selector = &user->permissions.selectors[i];
        int position;
        if (acl_selector_permits_all_keys(selector, ACL_PERMISSION_READ) &&
            acl_selector_check_request(selector, session->sessions->users.catalogue, &request,
                                       &position) == ACL_PERMITTED)
            return true;
    }
    denials_log(session, &request, ACL_DENIED_COMMAND, 0, "toplevel");
    return false;
}

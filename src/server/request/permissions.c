#include "server/request/permissions.h"

#include "server/access/denials.h"
#include "server/request/command_stats.h"
#include "server/request/refusal.h"
#include "server/request/requests.h"

static const char *check_waiting_request(struct session *session)
{
    struct buf *text = &requests_of(session)->denial_text;
    buf_clear(text);
    if (!refusal_append_lost_permission(session, text))
        return NULL;
    buf_append_u8(text, 0);
    return (const char *)text->data;
}

/* Appends the error of Redis for a queued command whose permission was revoked before EXEC. */
static void append_queued_denial(const struct session *session, const struct acl_request *request,
                                 enum acl_denial denial, struct buf *out)
{
    if (denial >= ACL_DENIED_SORT_BY) {
        buf_append_string(out, "ERR ");
        users_append_denial_text(buf_bytes(&session->login.user->name), request, denial, 0, false,
                                 out);
        return;
    }
    buf_printf(out,
               "NOPERM ACLs rules changed between the moment the transaction was accumulated and "
               "the EXEC call. This command is no longer allowed for the following reason: no "
               "permission to %s",
               denial == ACL_DENIED_COMMAND ? "execute the command or subcommand"
               : denial == ACL_DENIED_KEY   ? "touch the specified keys"
                                            : "access one of the channels used as arguments");
}

void permissions_record_denial(const struct exec_inner *inner)
{
    struct session *session = inner->session;
    struct acl_request request = {inner->command, inner->container, inner->argv, inner->argc};
    int position;
    if (command_stats_report_denial(inner))
        return;
    if (inner->error.size > 0)
        stats_count_error(session->sessions->stats, inner->error);
    enum acl_denial denial = users_check_permission(session, &request, &position);
    if (denial != ACL_PERMITTED)
        denials_log(session, &request, denial, position, inner->in_script ? "lua" : "multi");
}

bool permissions_refuse_queued_command(struct session *session, const struct queued *queued,
                                       struct reply *reply)
{
    struct acl_request request;
    int position;
    enum acl_denial denial = users_check_queued_command(session, queued, &request, &position);
    if (denial == ACL_PERMITTED || reply == NULL)
        return denial != ACL_PERMITTED;
    struct buf text = {0};
    append_queued_denial(session, &request, denial, &text);
    reply_error(reply, "%.*s", (int)text.size, (const char *)text.data);
    permissions_record_denial(&(struct exec_inner){.session = session,
                                                   .command = request.command,
                                                   .container = request.container,
                                                   .argv = request.argv,
                                                   .argc = request.argc,
                                                   .error = buf_bytes(&text)});
    buf_free(&text);
    return true;
}

static const char *check_script_command(struct session *session, const struct command *command,
                                        const struct command *container, const struct bytes *argv,
                                        int argc, bool is_question)
{
    struct acl_request request = {command, container, argv, argc};
    int position;
    enum acl_denial denial = users_check_permission(session, &request, &position);
    if (denial == ACL_PERMITTED || command_is_upstream_batch(session->request->command))
        return NULL;
    struct buf *text = &requests_of(session)->denial_text;
    buf_clear(text);
    buf_append_string(text, "ERR ACL failure in script: ");
    users_append_denial_text(buf_bytes(&session->login.user->name), &request, denial, position,
                             false, text);
    buf_append_u8(text, 0);
    if (!is_question)
        permissions_record_denial(&(struct exec_inner){.session = session,
                                                       .command = command,
                                                       .container = container,
                                                       .argv = argv,
                                                       .argc = argc,
                                                       .in_script = true});
    return (const char *)text->data;
}

static uint64_t get_digest(const struct session *session)
{
    return session->login.user->digest;
}

static struct bytes get_user_name(const struct session *session)
{
    return buf_bytes(&session->login.user->name);
}

const struct exec_permissions permissions_for_exec = {
    .check_script_command = check_script_command,
    .check_waiting_request = check_waiting_request,
    .refuse_queued = permissions_refuse_queued_command,
    .permits_key = users_may_use_key,
    .digest = get_digest,
    .user_name = get_user_name,
};

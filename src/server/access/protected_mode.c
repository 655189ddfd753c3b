#include "server/access/protected_mode.h"

#include "server/session/session.h"

const char protected_mode_error[] =
    "-DENIED Quoin is running in protected mode because the user 'default' needs no password. In "
    "this mode it accepts connections from the same machine only. To connect from other machines: "
    "1) set a password with 'requirepass' or 'ACL SETUSER default' (recommended), or 2) disable "
    "protected mode with 'CONFIG SET protected-mode no' on the server itself or 'protected-mode "
    "no' in its configuration file, if only trusted machines can reach the server.\r\n";

const char protected_mode_reason[] =
    "it comes from another machine, and protected-mode is on without a password";

/* If the log has a change of the user "default" that is not applied yet, the decision is made later
 * (protected_mode_apply). Until then, the requests of the connection wait. */
bool protected_mode_refuses(const struct sessions *sessions, bool is_on_this_machine)
{
    const struct user *standard = sessions->users.standard;
    return sessions->config->protected_mode && standard->permissions.has_no_password &&
           !standard->has_unapplied_entry && !is_on_this_machine;
}

void protected_mode_apply(struct session *session)
{
    if (!protected_mode_refuses(session->sessions, session->peer.is_on_this_machine))
        return;
    sessions_report_refused_connection(session->sessions, protected_mode_reason);
    output_push(&session->output, bytes_of_string(protected_mode_error), NULL);
    session_close_after_output(session);
}

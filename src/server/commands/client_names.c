/* Names are words of printable ASCII characters, as in Redis. */
#include "server/commands/client_names.h"

#include "server/session/session.h"

bool client_names_check(struct call *c, struct bytes name)
{
    if (bytes_are_visible_ascii(name))
        return true;
    call_error(c, "ERR Client names cannot contain spaces, newlines or special characters.");
    return false;
}

bool client_names_set(struct call *c, struct bytes name)
{
    if (!client_names_check(c, name))
        return false;
    session_set_label(c->session, LABEL_NAME, name);
    return true;
}

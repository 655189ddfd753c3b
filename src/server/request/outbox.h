/* Passes the items in the outbox of exec (exec/state/outbox.h) to the components of the server. */
#pragma once

#include "exec/state/outbox.h"
#include "server/request/requests.h"

/* Like requests_empty_outbox, without its shortcut. */
void requests_handle_outbox(struct requests *requests);

static inline void requests_empty_outbox(struct requests *requests)
{
    if (!outbox_is_empty(requests->outbox))
        requests_handle_outbox(requests);
}

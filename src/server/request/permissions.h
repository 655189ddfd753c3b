/* Permissions are checked when a command runs. refusal.c checks each request when it arrives, but
 * the rules of its user may change before the request runs: while it is queued by MULTI, or waits
 * for a key, a load or its shard. So exec calls the functions of this file.
 *
 * A forwarded request is checked again by the leader that executes it, because its proxy has the
 * same user. */
#pragma once

#include "exec/state/request.h"
#include "exec/state/sessions.h"

extern const struct exec_permissions permissions_for_exec;

/* See exec_permissions.refuse_queued. */
bool permissions_refuse_queued_command(struct session *session, const struct queued *queued,
                                       struct reply *reply);

/* Records at the origin node of the request that the user may not run a command inside its
 * transaction or script: in ACL LOG, and inner->error, if any, in the statistics. */
void permissions_record_denial(const struct exec_inner *inner);

/* Permissions are checked when a command runs. refusal.c checks each request when it arrives, but
 * the rules of its user may change before the request runs: while it is queued by MULTI, or waits
 * for a key, a load or its shard. So exec calls the functions below (struct exec_callbacks, which
 * has their contracts). `context` is the struct requests.
 *
 * A forwarded request is checked again by the leader that executes it, because its proxy has the
 * same user. */
#pragma once

#include "exec/exec.h"

const char *permissions_check_waiting_request(void *context, struct session *session);

bool permissions_refuse_queued_command(void *context, struct session *session,
                                       const struct queued *queued, struct reply *reply);

const char *permissions_check_script_command(void *context, struct session *session,
                                             const struct command *command,
                                             const struct command *container,
                                             const struct bytes *argv, int argc, bool is_question);

uint64_t permissions_digest(void *context, const struct session *session);

/* Records at the home of the request that the user may not run a command inside its transaction or
 * script: in ACL LOG, and inner->error, if any, in the statistics. */
void permissions_record_denial(const struct exec_inner *inner);

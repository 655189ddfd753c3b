/* Plans a command for all shards, which the server sends to their leaders. */
#pragma once

#include "exec/state/request.h"

/* Returns to which shards a command with RUN_ALL_SHARDS must be sent, and how their replies are
 * merged (router/slots/gather.h). The arguments may be invalid; the first shard then replies the
 * error. */
struct gather_plan gather_plan_make(struct exec *exec, const struct queued *command);

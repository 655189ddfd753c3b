/* WAIT and WAITAOF. */
#pragma once

#include "commands/core/command.h"
#include "ops/cluster/cluster_state.h"

struct copy_waits {
    const struct cluster_state *cluster;
    bool has_requested_sync; /* The loop must not sleep: the next turn starts a sync of the log. */
};

extern const struct command wait_commands[]; /* The context is the struct copy_waits. */

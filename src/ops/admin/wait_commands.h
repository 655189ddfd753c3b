/* WAIT and WAITAOF. */
#pragma once

#include "ops/cluster/cluster_state.h"
#include "commands/core/command.h"

struct copy_waits {
    const struct cluster_state *cluster;
    bool has_requested_sync; /* The loop must not sleep: the next turn starts a sync of the log. */
};

/* Clears has_requested_sync. Call it in each turn, after the log has begun its syncs. */
static inline void copy_waits_forget_sync(struct copy_waits *waits)
{
    waits->has_requested_sync = false;
}

extern const struct command wait_commands[]; /* The context is the struct copy_waits. */

/* Declarations that only the files of ops/admin/ share. */
#pragma once

#include "commands/core/call.h"
#include "ops/admin/flusher.h"
#include "ops/admin/memory_report.h"
#include "ops/admin/process.h"
#include "ops/admin/shutdown.h"
#include "ops/admin/wait_commands.h"
#include "ops/backup/backups.h"
#include "ops/cluster/cluster_state.h"

struct admin {
    struct metrics *metrics;
    struct cluster_state cluster;
    struct process process;
    struct memory_report memory;
    struct flusher flusher;
    struct backups backups;
    struct copy_waits copy_waits;
    struct shutdown shutdown;
    struct redis_replicas *redis_replicas;
};

/* For commands whose context is the struct admin. */
static inline const struct cluster_state *admin_cluster_of(const struct call *c)
{
    const struct admin *admin = call_context(c);
    return &admin->cluster;
}

/* Declarations that only the files of admin/ share. */
#pragma once

#include "admin/backup/backups.h"
#include "admin/cluster/cluster_state.h"
#include "admin/process/memory_report.h"
#include "admin/process/process.h"
#include "admin/process/shutdown.h"
#include "admin/storage/flusher.h"
#include "admin/storage/wait_commands.h"
#include "commands/call.h"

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

/* The command BACKUP, with which quoin-admin copies the cluster over a client connection
 * (ops/backup/FORMAT.md), and the time of the last backup. Only the loop calls these functions. */
#pragma once

#include "base/metrics/metrics.h"
#include "commands/core/command.h"
#include "ops/cluster/cluster_state.h"

enum {
    BACKUPS_MAX = 4, /* connections of one node that hold a cut */
    /* The cut of a client that sends nothing for this time is freed. */
    BACKUP_IDLE_MAX_US = 5 * 60 * 1000 * 1000,
};

struct sessions;

/* A zeroed struct is valid for backups_fini. */
struct backups {
    const struct cluster_state *cluster;
    const struct sessions *sessions; /* NULL until the first BACKUP BEGIN */
    struct backup_client {
        struct backup_export *export; /* NULL: this place is free */
        uint64_t session_id;
        uint64_t used_us; /* in microseconds since boot */
    } clients[BACKUPS_MAX];
};

extern const struct command backup_commands[]; /* their context is a struct backups */

/* Borrows `cluster`, and adds the metrics. */
void backups_init(struct backups *backups, const struct cluster_state *cluster,
                  struct metrics *metrics);
void backups_fini(struct backups *backups); /* before the cuts and the archive are freed */

/* Frees the cuts of clients that are disconnected or idle. Call it in each turn. */
void backups_update(struct backups *backups);

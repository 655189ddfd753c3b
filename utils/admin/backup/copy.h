/* One round of a backup: brings the directory up to the present state of the cluster. */
#pragma once

#include "ops/backup/writer.h"
#include "source.h"

enum copy_result {
    COPY_DONE,
    COPY_AWAY,    /* no node is available now */
    COPY_GAP,     /* only inside copy.c: no node can continue the newest chain */
    COPY_PROBLEM, /* the directory belongs to another cluster, or a node has sent invalid rows */
    COPY_UNABLE,  /* no permission, or a file cannot be written */
};

/* The caller initializes all fields up to keep_us, and zeroes the others. */
struct copy {
    struct tool *tool;
    struct source source;
    struct backup_manifest manifest;
    struct backup_writer writer;
    bool may_return;  /* A former cluster of the backup may follow its successor. */
    bool needs_base;  /* cleared when a base is committed */
    uint64_t keep_us; /* An older base is followed by a new one. 0: no limit. */
    /* The entries that were received last, for the next commit. */
    struct backup_position positions[BACKUP_SHARDS_MAX];
    /* The writer has log entries up to `positions`, which another node may continue. */
    bool has_partial_log;
    bool has_overlap[BACKUP_SHARDS_MAX]; /* This node has sent the entry at the position again. */
    uint64_t first_indexes[BACKUP_SHARDS_MAX]; /* of the cut with which the partial log began */
    uint64_t progress;                         /* counts the received entries up to these indexes */
    uint64_t received_size;
    /* The totals of all rounds. */
    uint64_t base_count, file_count, written_size;
};

/* Continues the newest chain, and takes a new base if one is needed. Tries the other nodes of the
 * cluster if one fails. Unless the result is COPY_DONE, `error` has one line. */
MUST_USE enum copy_result copy_round(struct copy *copy, struct buf *error);

/* Creates the log of a data directory that is made without a running server. */
#pragma once

#include "raft/wal/wal.h"

/* The snapshot with which a group begins. Its term also becomes the term of the group. */
struct wal_start {
    struct wal_position position;
    struct bytes members; /* encoded */
};

/* Creates a durable log without entries, as after a snapshot of each group. Blocks. On failure,
 * `error` has one line. REQUIRES: options->dir has no log. */
MUST_USE bool wal_create(struct disk *disk, const struct wal_options *options,
                         const struct wal_start *starts, struct buf *error);

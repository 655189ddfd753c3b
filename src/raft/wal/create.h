/* Creates the log of a data directory that is made without a running server. */
#pragma once

#include "raft/wal/wal.h"

/* Creates a durable log without entries, as after a snapshot of each group. starts has the position
 * of each snapshot, whose term also becomes the term of the group. Blocks. On failure, `error` has
 * one line. REQUIRES: options->dir has no log. */
MUST_USE bool wal_create(struct disk *disk, const struct wal_options *options,
                         const struct wal_position *starts, struct bytes members,
                         struct buf *error);

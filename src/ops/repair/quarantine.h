/* Quarantine: moves the files of a member that has lost votes or log entries into DIR/damaged, so
 * that the node can rejoin its cluster with a new store id (L4). Nothing is deleted, and
 * DIR/damaged has the form of a data directory.
 *
 *   mkdir damaged.tmp --> move quoin.id, wal, shard-*, archive there --> rename it to damaged
 *
 * A part of the files might look like a valid directory. So every start calls quarantine_finish
 * before it reads any of them.
 *
 * All functions block. The caller holds the lock of the directory. After a failure, `error` has one
 * more line. */
#pragma once

#include "raft/membership/identity.h"

#define QUARANTINE_DIR "damaged"

/* Durably decides that the files are set aside. Fails if DIR/damaged exists, because a failing disk
 * would otherwise fill itself with copies (L12). */
MUST_USE bool quarantine_begin(struct disk *disk, const char *dir, struct buf *error);

/* Moves the files if quarantine_begin was called, by this or an earlier process. */
MUST_USE bool quarantine_finish(struct disk *disk, const char *dir, struct buf *error);

/* Fails if quarantine_finish would move files. */
MUST_USE bool quarantine_check_is_finished(struct disk *disk, const char *dir, struct buf *error);

/* Sets *exists to whether DIR/damaged exists. *former is the identity there, or all zero if that
 * cannot be read. Fails if DIR cannot be read. */
MUST_USE bool quarantine_find(struct disk *disk, const char *dir, bool *exists,
                              struct identity *former, struct buf *error);

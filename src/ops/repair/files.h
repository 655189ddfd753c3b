/* Operations on the names in a directory, which the files of ops/repair/ share. Those that can fail
 * append one line with the path to `error`. */
#pragma once

#include "base/os/disk.h"

/* Sets *exists. Fails if the directory cannot be read. */
MUST_USE bool repair_find_name(struct disk *disk, const char *dir, const char *name, bool *exists,
                               struct buf *error);

/* Returns whether err is DISK_OK. */
MUST_USE bool repair_check(enum disk_err err, const char *path, struct buf *error);

/* Makes the names in the directory durable. */
MUST_USE bool repair_sync_dir(struct disk *disk, const char *dir, struct buf *error);

MUST_USE bool repair_rename(struct disk *disk, const char *from_dir, const char *from,
                            const char *to_dir, const char *to, struct buf *error);

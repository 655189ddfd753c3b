/* quoin-admin restore keeps the file DIR/RESTORING until it has succeeded. Without it, a server
 * would take the directory of a failed restore for a new one, and serve no data. An import needs no
 * such file, because the next start repeats it. */
#pragma once

#include "base/os/disk.h"

#define RESTORING_FILE "RESTORING"

/* Fails if the file exists or the directory cannot be read, and appends one line to `error`. */
MUST_USE bool restoring_check_is_finished(struct disk *disk, const char *dir, struct buf *error);

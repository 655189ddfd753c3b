/* quoin-admin restores and recovers a directory while no server runs. It leaves a note there, which
 * the next start moves into the audit log.
 *
 *   note := (field 0x00)*     the time in microseconds, user, machine, action, and arguments */
#pragma once

#include "base/os/disk.h"

#define REPAIR_NOTE_FILE "repair-note"

/* `words` has the action and its arguments, and ends with NULL. Replaces an earlier note. On
 * failure, appends one line to `error`. */
MUST_USE bool repair_note_write(struct disk *disk, const char *dir, uint64_t wall_us,
                                const char *const *words, struct buf *error);

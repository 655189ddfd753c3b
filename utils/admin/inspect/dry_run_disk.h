/* A file system that discards all changes. Files of the file system `below` can be read. Writing,
 * renaming and deleting succeed without any effect. New files can be opened again, but are empty.
 * With this file system, the code that starts a server can run on a directory that must not be
 * modified. */
#pragma once

#include "base/os/disk.h"

/* `below` must exist as long as the result. Only its operations open (without create), close, read,
 * size, list_dir and free_space are called. */
struct disk *dry_run_disk_new(struct disk *below);
void dry_run_disk_free(struct disk *disk); /* all files must have been closed */

/* A file system in memory that keeps only the names of its files. Every
 * change succeeds, and its bytes are dropped. All files read as empty, and directories have no
 * entries. */
#pragma once

#include "base/os/disk.h"

struct disk *disk_null_new(void);
void disk_null_free(struct disk *disk); /* NULL is legal */

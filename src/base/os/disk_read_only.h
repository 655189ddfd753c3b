/* The kernel's file system with files opened for reading only, so that a tool cannot change them,
 * and works without permission to write. disk_real.c implements it. */
#pragma once

#include "base/os/disk.h"

/* Of the operations that take a path, only open without `create`, open_cached, list_dir and
 * free_space exist. Neither kind of open drops pages from the page cache. Never freed. */
struct disk *disk_read_only(void);

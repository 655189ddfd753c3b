/* The kernel's file system with files opened for reading only, so that the tool works without
 * permission to write. */
#pragma once

#include "os/disk.h"

struct disk *read_only_disk(void); /* static; never freed */

/* Reports the size of a file system. Its free space is reported by struct disk_ops
 * (base/os/disk.h). */
#pragma once

#include <stdint.h>

uint64_t filesystem_size_bytes(const char *path); /* 0 on an error */

/* Reads and writes the file DIR/hot-keys block by block. README.md has its format. The functions
 * block, and any thread may call them. The file is advisory, so nothing is synced. */
#pragma once

#include "base/os/disk.h"

#define USES_FILE_NAME "hot-keys"

/* The place of the next block. */
struct uses_file {
    struct disk *disk;
    const char *dir; /* borrowed */
    uint64_t offset; /* 0: the beginning of the file */
};

struct uses_block {
    uint32_t shard;
    struct buf uses; /* router/forward/read_sample.h */
};

/* Replaces *block by the next one. Returns false if the file is missing, has another format, has
 * ended or is damaged (L11). */
MUST_USE bool uses_file_read_block(struct uses_file *file, struct uses_block *block);

/* Appends a block to a temporary file, which the first block creates. With is_last, this file then
 * replaces DIR/hot-keys. After an error, the temporary file is deleted. */
MUST_USE enum disk_err uses_file_write_block(struct uses_file *file, const struct uses_block *block,
                                             bool is_last);

/* Deletes the file and the temporary one, to free disk space. Errors are ignored. */
void uses_file_delete(struct disk *disk, const char *dir);

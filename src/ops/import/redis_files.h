/* Finds the files with the data of Redis in the data directory, as Redis would at its start:
 *
 *   APPENDDIRNAME/APPENDFILENAME.manifest     the append-only files of Redis 7.0 and later
 *   APPENDFILENAME                            the append-only file of earlier versions
 *   DBFILENAME                                the RDB file
 *
 * The first of these that exists is chosen. With `appendonly no`, the RDB file comes first. */
#pragma once

#include "base/config/config.h"
#include "base/os/disk.h"

struct redis_files {
    /* The files in the order in which they are read, each ended by a 0 byte. They are relative to
     * the data directory. Empty: there are none. */
    struct buf paths;
    bool is_aof;       /* The first file may begin with an RDB part; all the rest is commands. */
    bool has_unchosen; /* Files of the other kind exist as well. */
};

/* Blocks. Returns false and appends a line to `error` if the manifest cannot be read or is invalid.
 * The caller frees files->paths in each case. */
MUST_USE bool redis_files_find(struct disk *disk, const struct config *config,
                               struct redis_files *files, struct buf *error);

/* Appends the paths of the base file and the incremental files of a manifest. Returns 0, or the
 * number of the first invalid line. Accepts any bytes (L11).
 *
 *   line := "file" NAME "seq" NUMBER "type" ("b" | "h" | "i")   in any order; maybe more pairs */
size_t redis_files_parse_manifest(struct bytes manifest, const char *dir, struct buf *paths);

/* Returns the path after `path`, or NULL. path NULL: returns the first one. */
const char *redis_files_next(const struct redis_files *files, const char *path);

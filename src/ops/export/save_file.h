/* Writes an RDB file under a temporary name, and then gives it its final name. After any error or
 * crash, the final name has the complete old file or the complete new one.
 *
 *   save_file_begin -> save_file_append* -> save_file_publish;  after an error: save_file_discard
 *
 * An old file that this cluster has not written may be the only copy of the data of a Redis. So it
 * is renamed to NAME.kept-1, or to the next free number. An old file that is no RDB file is never
 * touched. All functions block; only one thread at a time may use a struct save_file. */
#pragma once

#include "base/os/disk.h"

enum { SAVE_FILE_SYNC_SIZE = 4 << 20 }; /* The file is synced after this many bytes. */

struct save_file_options { /* all pointers are borrowed */
    struct disk *disk;
    const char *dir, *name;
    /* A text in the first 256 bytes of each file that this cluster has written. */
    const char *origin;
    uint64_t free_min; /* writing fails when fewer bytes than this are free on the disk */
};

/* The owner sets `options` of a zeroed struct, and may read the next three fields. */
struct save_file {
    struct save_file_options options;
    uint64_t size;   /* bytes that were appended */
    char error[512]; /* why a function has returned false */
    unsigned kept;   /* the number in the new name of the old file; 0: it was not kept */
    struct disk_file *file;
    uint64_t synced_size;
};

MUST_USE bool save_file_begin(struct save_file *file);
MUST_USE bool save_file_append(struct save_file *file, struct bytes bytes);
MUST_USE bool save_file_publish(struct save_file *file);

/* Closes and deletes the temporary file, also that of an earlier process. Legal in any state. */
void save_file_discard(struct save_file *file);

/* Keeps the list of the keys in memory across a restart, in the file of uses_file.h. After the
 * start it passes the blocks of the file to the preloader. Only then does it write the file again,
 * so that a short life does not replace the list by a part of it.
 *
 *   LOADING --end of the file--> WAITING <--last block, or an error--> SAVING */
#pragma once

#include "base/os/disk.h"
#include "exec/warm/preloader.h"

struct saved_uses_options { /* all pointers are borrowed */
    struct exec *exec;
    struct preloader *preloader;
    struct disk *disk;
    const char *dir;
    struct worker *worker; /* reads and writes the file */
};

struct saved_uses;

struct saved_uses *saved_uses_new(const struct saved_uses_options *options);
void saved_uses_free(struct saved_uses *saved); /* No job may be active. NULL is legal. */

/* To be called in each turn. Returns true if a new file is complete. */
bool saved_uses_continue(struct saved_uses *saved);
bool saved_uses_is_loading(const struct saved_uses *saved);

/* Writes the file on this thread, unless it is up to date or this would take seconds. For the end
 * of the process. REQUIRES: no job is active. */
void saved_uses_save_now(struct saved_uses *saved);

/* The queue of script changes that are not applied yet. Only exec/ uses this header;
 * script_changes.h explains the queue. */
#pragma once

#include "exec/internal.h"

struct script_queue {
    struct list changes; /* struct script_change, in the order in which they take effect */
    struct hash_index by_sha;
    uint64_t count, flush_count; /* flush_count: number of SCRIPT FLUSH commands */
    size_t size;                 /* total size of the script texts, in bytes */
    uint64_t last_number;
};

struct script_queue *script_queue_new(void);
void script_queue_free(struct script_queue *queue);

/* Writes the changes to the open entry of the first shard. REQUIRES: this node may change that
 * shard (exec_may_change_shard). */
void exec_write_script_changes(struct exec *exec);

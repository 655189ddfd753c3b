/* The memory-only mode, for caches that need no durability. The node runs as usual, but its log is
 * written to a disk that stores nothing (os/disk_null.h), and its few rows are in memory
 * (store/kv/kv_temporary.h). The objects are the only copy of the data (hot.is_only_copy). */
#include "membership/identity.h"
#include "node/internal.h"
#include "os/disk_null.h"
#include "store/kv/kv_temporary.h"

bool node_check_memory_only(const struct config *config, struct buf *error)
{
    ASSERT(config->memory_only);
    if (config->cluster[0] != 0 || config->cluster_secret[0] != 0) {
        /* Other members rely on votes and entries that a node has acknowledged (L4). */
        buf_printf(error,
                   "memory-only: a node that stores nothing on disk cannot belong to a cluster; "
                   "remove the directive %s or memory-only",
                   config->cluster[0] != 0 ? "cluster" : "cluster-secret");
        return false;
    }
    struct identity identity;
    struct buf ignored = {0};
    enum identity_err err = identity_read(disk_real(), config->dir, &identity, &ignored);
    buf_free(&ignored);
    if (err == IDENTITY_ABSENT)
        return true;
    buf_printf(
        error,
        "memory-only: %s has data of a server without this directive. This data would not be "
        "read; use another directory or remove the data",
        config->dir);
    return false;
}

void node_use_memory_only(struct node *node)
{
    ASSERT(node->kv == NULL && node->lock == NULL);
    node->options.has_lock = false; /* there are no files to protect */
    node->disk = disk_null_new();
    node->kv = kv_temporary_new();
}

void node_free_memory_only(struct node *node)
{
    ASSERT(node->config->memory_only);
    kv_temporary_free(node->kv);
    disk_null_free(node->disk);
}

/* Opens the data directory: takes its lock, and checks the file that identifies it
 * (membership/identity.h). This happens before any other file is opened, so that no data is read or
 * written for the wrong node or cluster. */
#include "base/prng.h"
#include "base/steps.h"
#include "node/internal.h"
#include "os/filesystem.h"

/* Creates the directory, unless it exists. */
static bool make_dir(struct node *node, const char *path, struct buf *error)
{
    ASSERT(path != NULL);
    enum disk_err err = disk_make_dir(node->disk, path);
    if (err == DISK_OK)
        return true;
    buf_printf(error, "%s: %s", path, disk_err_text(err));
    return false;
}

/* True if the directory has a file whose name begins with `prefix`. False if the directory does not
 * exist. */
static bool has_file_with_prefix(struct node *node, const char *dir, const char *prefix)
{
    ASSERT(dir != NULL && prefix != NULL);
    struct buf names = {0};
    bool has = false;
    (void)node->disk->ops->list_dir(node->disk, dir, &names);
    ASSERT(names.size == 0 || names.data[names.size - 1] == 0); /* strlen relies on this */
    for (size_t at = 0; at < names.size; at += strlen((const char *)names.data + at) + 1)
        has |= strncmp((const char *)names.data + at, prefix, strlen(prefix)) == 0;
    buf_free(&names);
    return has;
}

/* Without this warning, somebody who replaces Redis could take the empty database for a loss. */
static void warn_about_redis_files(struct node *node)
{
    ASSERT(node->identity.store_id == 0); /* only at the first start */
    const char *dir = node->config->dir;
    if (has_file_with_prefix(node, dir, "dump.rdb") ||
        has_file_with_prefix(node, dir, "appendonly"))
        log_write(
            node->log, LOG_LEVEL_WARNING,
            "%s contains files of Redis (dump.rdb or appendonlydir). They are not read, so the "
            "database is empty. conf/guide/starting.md explains how to copy the keys from Redis",
            dir);
}

/* Returns a random id. 0 is not an id, because it means "unknown". */
static uint64_t random_id(struct prng *prng)
{
    uint64_t number = prng_next(prng);
    return number != 0 ? number : 1;
}

/* Creates the identity at the first start. Without the directive `cluster`, the node immediately
 * forms a cluster of its own. With the directive, the cluster id is 0 until the cluster is
 * formed. */
static bool create_identity(struct node *node, struct buf *error)
{
    ASSERT(node->identity.store_id == 0);
    const struct config *config = node->config;
    /* A new identity beside old data would mix the data of two nodes. */
    if (has_file_with_prefix(node, config->dir, "wal") ||
        has_file_with_prefix(node, config->dir, "shard-")) {
        buf_printf(error,
                   "%s/quoin.id is missing, but the directory contains data. Restore the file, "
                   "or start with an empty directory",
                   config->dir);
        return false;
    }
    warn_about_redis_files(node);
    struct prng prng = prng_init(node->options.seed);
    bool is_alone = config->cluster[0] == 0;
    node->identity = (struct identity){
        .store_id = random_id(&prng),
        .cluster_id = is_alone ? random_id(&prng) : 0,
        .seed = random_id(&prng),
        .node_id = config->node != 0 ? (uint64_t)config->node : SHARD_NODE_ID,
        .shards = (uint64_t)config->shards,
    };
    if (is_alone) {
        node->identity.members.count = 1;
        node_describe_itself(node, &node->identity.members.at[0]);
    }
    enum identity_err err = DURABLE_STEP(
        identity_written, identity_write(node->disk, config->dir, &node->identity, error));
    return err == IDENTITY_OK;
}

/* Checks that the configuration has the same node number and number of shards as the identity. Both
 * are fixed at the first start, because row keys and other nodes depend on them. */
static bool identity_matches_config(const struct node *node, struct buf *error)
{
    ASSERT(node->identity.node_id != 0);
    const struct config *config = node->config;
    if (config->node != 0 && (uint64_t)config->node != node->identity.node_id) {
        buf_printf(error, "%s has the data of node %llu, but the configuration says node %lld",
                   config->dir, (unsigned long long)node->identity.node_id,
                   (long long)config->node);
        return false;
    }
    if (node->identity.cluster_id == 0 || node->identity.shards == (uint64_t)config->shards)
        return true;
    buf_printf(error,
               "%s has %llu shards, but the configuration says shards %lld: the number cannot "
               "change after "
               "the first start",
               config->dir, (unsigned long long)node->identity.shards, (long long)config->shards);
    return false;
}

/* Checks at the first start that the directive `cluster` lists this node. An empty directive
 * `cluster` is valid as well. */
static bool check_node_is_listed(struct node *node, struct buf *error)
{
    ASSERT(node->identity.node_id == 0); /* later, the number in quoin.id counts */
    struct members listed;
    if (!cluster_list_parse(node->config->cluster, &listed, error))
        return false;
    if (node->config->cluster[0] == 0)
        return true;
    if (node->config->node != 0 && members_find(&listed, (uint64_t)node->config->node) != NULL)
        return true;
    if (node->config->node == 0)
        buf_append_string(error,
                          "cluster: needs the directive node, the number of this node in the list");
    else
        buf_printf(error, "cluster: does not list node %lld, which is this node",
                   (long long)node->config->node);
    return false;
}

/* Syncs quoin.id, which a killed process may have replaced only in the page cache. The file must be
 * durable before this node reports its cluster to others. */
static bool sync_identity(struct node *node, struct buf *error)
{
    ASSERT(node->identity.node_id != 0);
    const char *dir = node->config->dir;
    enum disk_err err =
        DURABLE_STEP(found_identity_synced, node->disk->ops->sync_dir(node->disk, dir));
    if (err != DISK_OK)
        buf_printf(error, "%s: cannot sync the directory: %s", dir, disk_err_text(err));
    return err == DISK_OK;
}

/* Reads quoin.id, or creates it at the first start. If the file is damaged, the start fails,
 * because no other file says to which node and cluster the data belongs. */
static bool open_identity(struct node *node, struct buf *error)
{
    /* Without the lock, another process could create the file at the same time. */
    ASSERT(node->lock != NULL || !node->options.has_lock);
    switch (identity_read(node->disk, node->config->dir, &node->identity, error)) {
    case IDENTITY_OK:
        return identity_matches_config(node, error) && sync_identity(node, error);
    case IDENTITY_ABSENT:
        return check_node_is_listed(node, error) && create_identity(node, error);
    case IDENTITY_NEWER_FORMAT:
    case IDENTITY_DAMAGED:
    case IDENTITY_DISK:
        return false;
    }
    UNREACHABLE();
}

/* Takes the lock first, because two processes that use the same directory would destroy its
 * data. */
bool node_open_dir(struct node *node, struct buf *error)
{
    ASSERT(node->lock == NULL);
    if (!make_dir(node, node->config->dir, error))
        return false;
    if (node->options.has_lock &&
        DURABLE_STEP(lock_taken, lock_acquire(node->config->dir, &node->lock, error)) != LOCK_OK)
        return false;
    node->disk_size = node->options.has_lock ? filesystem_size_bytes(node->config->dir) : 0;
    return open_identity(node, error);
}

/* ---- the log ---- */

/* True if an earlier start has created the write-ahead log. quoin.id records this before the log
 * has its first vote or acknowledged entry. So a start detects that the log was lost, even if all
 * other data is lost as well (L4). */
bool node_log_exists(struct node *node)
{
    ASSERT(node->wal == NULL); /* the answer is about earlier starts, not about this one */
    return node->identity.has_log || has_file_with_prefix(node, node->config->dir, "shard-");
}

/* Records in quoin.id that the log exists. This must happen after the log was created and before
 * its first vote or acknowledged entry (node_log_exists). */
bool node_record_log_exists(struct node *node, struct buf *error)
{
    /* Without membership/, the node handles no messages yet, so it has promised nothing. */
    ASSERT(node->wal != NULL && node->membership == NULL);
    if (node->identity.has_log)
        return true;
    node->identity.has_log = 1;
    return DURABLE_STEP(log_creation_recorded,
                        identity_write(node->disk, node->config->dir, &node->identity, error)) ==
           IDENTITY_OK;
}

/* The import of the files of Redis at a start without own data (ops/import/rdb_load.h). Only a node
 * that begins a new cluster imports them: a single node, or the founder at the moment when it would
 * found the cluster. A member that has lost its data receives the data from the others instead. */
#include <poll.h>

#include "base/os/service.h"
#include "node/address.h"
#include "node/internal.h"
#include "ops/import/rdb_load.h"

/* An import may take longer than systemd waits for a start. */
static bool may_continue(void *context, uint64_t *now_us)
{
    struct node *node = context;
    struct turn_time before = node->now;
    node->now = node->options.read_clocks(node->options.clock_context);
    *now_us = node->now.boot_us;
    if (before.boot_us / 1000000 != *now_us / 1000000 &&
        service_find_manager(node->config->supervised) == SERVICE_SYSTEMD &&
        !service_notify("EXTEND_TIMEOUT_USEC=60000000"))
        log_write(node->log, LOG_LEVEL_VERBOSE, "Import: cannot notify systemd");
    struct pollfd stop = {.fd = node->options.stop_fd, .events = POLLIN};
    return poll(&stop, 1, 0) <= 0;
}

static size_t choose_sorter_memory(const struct limits *limits)
{
    enum { MIN = 8 << 20, MAX = 64 << 20 };
    uint64_t size = limits->memory_max / 4;
    return size < MIN ? MIN : size > MAX ? MAX : (size_t)size;
}

static bool load_files(struct node *node, const struct redis_files *files, struct buf *error)
{
    struct rdb_load_result result;
    struct rdb_load_options options = {
        .files = files,
        .loader = {.disk = node->directory.data_disk,
                   .dir = node->config->dir,
                   .shards = (uint32_t)node->config->shards,
                   .slot_rules = node->directory.slot_setting.rules,
                   .seed = node->options.seed,
                   .hash_secret = node->options.hash_secret,
                   .memory_max = choose_sorter_memory(&node->limits),
                   .kv = node->directory.kv,
                   .avoids_threads = !node->options.has_threads},
        .types = limits_for_exec(&node->limits, 0).types,
        .databases = (int)node->config->databases,
        .skips_unsupported = node->config->import_skip_unsupported,
        .log = node->log,
        .now_ms = (int64_t)(node->options.read_clocks(node->options.clock_context).wall_us / 1000),
        .may_continue = may_continue,
        .context = node,
    };
    options.types.hash_seed = node->options.seed ^ node->options.hash_secret;
    address_describe_node(node->config, &node->directory.identity, &options.loader.self);
    ports_set_start_phase(node->ports, "is importing the files of Redis");
    if (!rdb_load(&options, &result, error))
        return false;
    node->directory.identity = result.identity;
    upstream_record_file_load(node->upstream, result.loaded_keys, result.expired_keys);
    return true;
}

static bool has_redis_files(const struct node *node)
{
    struct redis_files files;
    struct buf error = {0};
    bool has =
        !redis_files_find(node->options.disk, node->config, &files, &error) || files.paths.size > 0;
    buf_free(&files.paths);
    buf_free(&error);
    return has;
}

bool node_import_redis_files(struct node *node, struct buf *error)
{
    ASSERT(node->wal == NULL);
    struct redis_files files;
    bool is_ok = redis_files_find(node->directory.data_disk, node->config, &files, error) &&
                 (files.paths.size == 0 || load_files(node, &files, error));
    buf_free(&files.paths);
    return is_ok;
}

bool node_import_if_alone(struct node *node, struct buf *error)
{
    const struct identity *identity = &node->directory.identity;
    const char *dir = node->config->dir;
    if (!has_redis_files(node))
        return true;
    if (directory_has_log(&node->directory) && !node->config->memory_only)
        log_write(node->log, LOG_LEVEL_NOTICE,
                  "Import: the RDB file or AOF in %s is not loaded, because this node has been "
                  "started before. An import needs a directory without data of Quoin",
                  dir);
    else if (node->config->memory_only)
        log_write(node->log, LOG_LEVEL_WARNING,
                  "Import: %s has files of Redis. With memory-only yes they are not loaded, so the "
                  "database is empty",
                  dir);
    else if (identity->cluster_id != 0 && identity->members.count == 1)
        return node_import_redis_files(node, error);
    else
        log_write(node->log, LOG_LEVEL_WARNING,
                  "Import: %s has files of Redis. They are loaded only if this node founds a new "
                  "cluster, which the node with the smallest number does",
                  dir);
    return true;
}

/* Opens and closes the node. open_components shows the order in which the components are opened. */
#include <stdio.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "admin/cluster_state.h"
#include "base/mem.h"
#include "commands/all/register.h"
#include "exec/exec_metrics.h"
#include "keyspace/head_row.h"
#include "node/internal.h"
#include "peers/peers_metrics.h"
#include "server/resp/tls_settings.h"
#include "store/kv/kv_leveldb.h"
#include "store/kv/kv_values.h"
#include "transfer/transfer_metrics.h"
#include "types/containers/pack.h"
#include "wal/wal_metrics.h"

enum {
    EVENTS_MAX = 1024,
    QUEUE_MAX = 16384,           /* maximum number of waiting jobs of one worker */
    WRITE_BUFFER_SUM = 64 << 20, /* bytes of LevelDB's write buffers, for all shards together */
    WRITE_BUFFER_MIN = 256 << 10,
    WRITE_BUFFER_MAX = 4 << 20,
    OPEN_FILES_MIN = 64,
    /* Segment size of the write-ahead log after a start on a full disk. */
    SEGMENT_SIZE_FULL = 1 << 20,
    MIGRATE_WORKERS = 4, /* MIGRATE sends keys to this many servers at the same time */
};

/* ---- configuration ---- */

/* Returns the maximum size of a text in a packed value: the configured size, or a smaller one. The
 * smaller size ensures that a value with the configured number of elements, each with two texts,
 * has at most half of PACK_SIZE_MAX bytes. */
static int64_t packed_text_max(int64_t configured, int64_t entries)
{
    ASSERT(configured >= 0);
    int64_t bound = PACK_SIZE_MAX / 4 / (entries > 0 ? entries : 1);
    return configured < bound ? configured : bound;
}

/* Returns the size limits up to which values use the compact encoding. They affect only the memory,
 * not the replies of commands. */
static struct type_env type_limits_of(const struct config *config)
{
    return (struct type_env){
        .hash_max_listpack_entries = config->hash_max_listpack_entries,
        .hash_max_listpack_value =
            packed_text_max(config->hash_max_listpack_value, config->hash_max_listpack_entries),
        .list_max_listpack_size = config->list_max_listpack_size,
        .set_max_intset_entries = config->set_max_intset_entries,
        .set_max_listpack_entries = config->set_max_listpack_entries,
        .set_max_listpack_value =
            packed_text_max(config->set_max_listpack_value, config->set_max_listpack_entries),
        .zset_max_listpack_entries = config->zset_max_listpack_entries,
        .zset_max_listpack_value =
            packed_text_max(config->zset_max_listpack_value, config->zset_max_listpack_entries),
        .stream_node_max_bytes = config->stream_node_max_bytes,
        .stream_node_max_entries = config->stream_node_max_entries,
    };
}

/* Writes the letters of the event classes that are published. Without K or E there is no channel
 * for any event. */
static void write_event_letters(const struct config *config, char *events)
{
    ASSERT(events[0] == 0);
    static const char classes[] = "g$lshzxetdmn";
    if (!config_has_event_class(config, 'K') && !config_has_event_class(config, 'E'))
        return;
    _Static_assert(sizeof(classes) <= sizeof(((struct exec_limits *)0)->events),
                   "exec_limits.events holds all letters");
    for (const char *class = classes; *class != 0; class ++) {
        if (config_has_event_class(config, *class))
            *events++ = *class;
    }
    *events = 0;
}

/* Returns the limits for exec/. */
static struct exec_limits exec_limits_of(const struct node *node)
{
    ASSERT(node->shard_count > 0);
    struct exec_limits limits = {
        .entry_size_max = node->config->entry_max,
        .string_size_max = node->config->proto_max_bulk_len,
        .hll_sparse_max = node->config->hll_sparse_max_bytes,
        .long_work_min = node->options.long_work_min,
        .databases = (int)node->config->databases,
        .memory_max = node_object_memory_max(node),
        .busy_threshold_us = (uint64_t)node->config->busy_reply_threshold_ms * 1000,
        .token_ttl_ms = (uint64_t)node->config->once_ttl_s * 1000,
        .tokens_max = (uint64_t)node->config->once_max,
        .is_cluster = node->config->cluster_enabled,
        .reads_need_quorum = !node->config->read_lease,
        .replicas_read_newest = node->config->replica_read == CONFIG_REPLICA_READ_LINEARIZABLE,
        .replicas_min = node->config->min_replicas_max_lag_s == 0
                            ? 0
                            : (int)node->config->min_replicas_to_write,
        .replica_lag_max_s = (uint64_t)node->config->min_replicas_max_lag_s,
        .replica_age_max_us = (uint64_t)node->config->replica_staleness_max_ms * 1000,
        .backlog_max = node_backlog_max(node),
        .outcome_wait_us = (uint64_t)node->config->forward_timeout_ms * 1000,
        .types = type_limits_of(node->config),
    };
    node_set_data_limits(node->config, &limits);
    write_event_letters(node->config, limits.events);
    return limits;
}

/* Translates the directive appendfsync, because the log does not use the configuration. */
static enum wal_sync sync_mode_of(const struct config *config)
{
    if (config->memory_only)
        return WAL_SYNC_NO;
    switch ((enum config_appendfsync)config->appendfsync) {
    case CONFIG_FSYNC_ALWAYS:
        return WAL_SYNC_ALWAYS;
    case CONFIG_FSYNC_EVERYSEC:
        return WAL_SYNC_EVERYSEC;
    case CONFIG_FSYNC_NO:
        return WAL_SYNC_NO;
    }
    UNREACHABLE();
}

/* Returns the limits for snapshots and for the log that is kept for lagging members. maxmemory does
 * not include this log, so it is limited to a quarter of maxmemory. */
static struct transfer_limits transfer_limits_of(const struct node *node)
{
    ASSERT(node->config->entry_max > 0);
    const struct config *config = node->config;
    uint64_t part = config->log_tail == 0 ? 0 : node_object_memory_max(node) / 4;
    return (struct transfer_limits){
        .behind_max = config->install_log_max,
        .lag_max = part < config->install_log_max ? part : config->install_log_max,
        .row_max = config->entry_max};
}

/* Returns the limits for disk space. Unless they are configured, they depend on the size of the
 * disk. */
static struct health_limits health_limits_of(const struct node *node)
{
    return (struct health_limits){
        .disk_reserve = node_disk_reserve(node),
        .segment_size = config_segment_size(node->config, node->disk_size),
        .wait_max_us = (uint64_t)node->config->forward_timeout_ms * 1000,
    };
}

void node_apply_config(struct node *node)
{
    if (node->home != NULL)
        home_set_timeout(node->home, (uint64_t)node->config->forward_timeout_ms * 1000);
    ASSERT(node->exec != NULL && node->wal != NULL && node->membership != NULL);
    struct member self;
    node_describe_itself(node, &self);
    membership_set_own_address(node->membership, &self);
    membership_set_own_tls_port(node->membership, node_own_tls_port(node));
    node->transfer_limits = transfer_limits_of(node);
    node->memory_max = node_object_memory_max(node);
    node->health_limits = health_limits_of(node);
    exec_set_limits(node->exec, exec_limits_of(node));
    for (uint32_t id = 0; id < node->shard_count; id++)
        shard_set_apply_backlog_max(node->shards[id], node_backlog_max(node));
    if (wal_sync_mode(node->wal) != sync_mode_of(node->config))
        wal_set_sync_mode(node->wal, sync_mode_of(node->config));
    log_set_level(node->log, (enum log_level)node->config->loglevel);
}

/* The server calls this function after CONFIG SET. It passes the whole configuration again, so that
 * no directive needs code of its own here. */
static void apply_changed_config(void *context)
{
    node_apply_config(context);
}

/* The server calls this function when a directive for TLS is set. */
static bool load_link_certificates(void *context, struct buf *error)
{
    struct node *node = context;
    struct tls_files files = tls_settings_files(node->config);
    return node->peers == NULL || peers_load_certificates(node->peers, &files, error);
}

/* Returns the TLS port of the node to which clients of the shard are redirected; 0: unknown. */
static uint16_t find_tls_port_of_leader(void *context, uint32_t shard)
{
    const struct node *node = context;
    ASSERT(shard < node->shard_count && node->published != NULL);
    uint64_t leader = node->published[shard].leader;
    return leader == 0 ? 0 : membership_tls_port(node->membership, leader);
}

static bool is_replica(void *context)
{
    const struct node *node = context;
    return admin_is_replica(node->admin);
}

/* ---- recovery ---- */

/* Opens and reads the write-ahead log. If the log is damaged, the start fails. A torn tail is cut
 * off and reported in the server log. */
static bool open_wal(struct node *node, struct buf *error)
{
    ASSERT(node->wal == NULL && node->health != NULL);
    ASSERT(node->identity.cluster_id != 0); /* the log belongs to one cluster */
    struct buf path = {0}, note = {0};
    buf_printf(&path, "%s/wal", node->config->dir);
    buf_append_u8(&path, 0);
    node->wal_dir = (char *)path.data;
    uint64_t segment_size = config_segment_size(node->config, node->disk_size);
    struct wal_options options = {
        .dir = node->wal_dir,
        .group_count = node->shard_count,
        /* On a full disk LevelDB needs the remaining space to open. */
        .segment_size = health_found_full_disk(node->health) ? SEGMENT_SIZE_FULL : segment_size,
        .sync = sync_mode_of(node->config),
        .store_id = node->identity.store_id,
        .new_secret = node->options.log_secret,
        .was_begun = node_log_exists(node),
    };
    enum wal_err err = wal_open(&node->wal, node->disk, &options, &node->recovery, &note, error);
    if (note.size > 0)
        log_write(node->log, LOG_LEVEL_WARNING, "Write-ahead log: recovery: %.*s", (int)note.size,
                  (const char *)note.data);
    buf_free(&note);
    if (err == WAL_GONE && node->identity.members.count != 1)
        shard_append_repair_command(node->identity.node_id, error);
    return err == WAL_OK;
}

static size_t clamp(size_t value, size_t min, size_t max)
{
    ASSERT(min <= max);
    return value < min ? min : value > max ? max : value;
}

uint64_t node_read_duration_clock_us(const struct node *node)
{
    return node->options.measure_us == NULL ? 0 : node->options.measure_us();
}

/* True if the shard may have other members, which could have its rows. The identity names the
 * founders of the cluster. Members that were added later are in the member list of the snapshot
 * mark. */
static bool may_have_other_members(const struct node *node, uint32_t id)
{
    ASSERT(id < node->shard_count && node->recovery != NULL);
    struct members marked;
    const struct buf *bytes = &node->recovery->groups[id].members;
    return node->identity.members.count != 1 ||
           (bytes->size > 0 && members_decode(buf_bytes(bytes), &marked) && marked.count > 1);
}

/* Opens one shard. A shard with lost rows is opened as well: it votes and stores entries until a
 * snapshot arrives. */
static bool open_shard(struct node *node, uint32_t id, struct buf *error)
{
    ASSERT(id < node->shard_count && node->recovery != NULL);
    struct buf dir = {0}, members = {0};
    members_append(&members, &node->identity.members);
    buf_printf(&dir, "%s/shard-%04u", node->config->dir, id);
    buf_append_u8(&dir, 0);
    struct shard_options options = {
        .id = id,
        .node_id = node->identity.node_id,
        .seed = node->options.seed + id,
        .wal = node->wal,
        .recovered = &node->recovery->groups[id],
        .wal_is_fresh = node->recovery->fresh,
        .has_others = may_have_other_members(node, id),
        .tail_max = node_log_tail(node) / node->shard_count,
        .apply_backlog_max = node_backlog_max(node),
        .boot_us = node->now.boot_us,
        .wall_us = node->now.wall_us,
        .store =
            {
                .dir = (const char *)dir.data,
                .disk = node->disk,
                .env = node->kv,
                .identity = node->identity.cluster_id,
                .shard = id,
                .due_ms = head_row_earliest_expiry_ms,
                .write_buffer_size =
                    clamp(WRITE_BUFFER_SUM / node->shard_count, WRITE_BUFFER_MIN, WRITE_BUFFER_MAX),
                .open_files_max = (uint32_t)clamp(NODE_OPEN_FILES_SUM / node->shard_count,
                                                  OPEN_FILES_MIN, NODE_OPEN_FILES_SUM),
                /* The first generation is created together with the log. If it is missing later,
                   rows were lost (L4). */
                .create = node->recovery->groups[id].hard.term == 0,
                .members = buf_bytes(&members),
            },
    };
    uint64_t before_us = node_read_duration_clock_us(node);
    bool is_open = shard_open(&node->shards[id], &options, error);
    startup_record_open(node->startup, id, node_read_duration_clock_us(node) - before_us);
    ASSERT(is_open == (node->shards[id] != NULL)); /* node_close closes what is open. */
    if (is_open && error->size > 0) {
        log_write(node->log, LOG_LEVEL_WARNING, "Shard %u: recovery: %s%.*s", id,
                  shard_has_lost_rows(node->shards[id])
                      ? "rows are lost, waiting for a snapshot from another member: "
                      : "",
                  (int)error->size, (const char *)error->data);
        buf_clear(error);
    }
    buf_free(&dir);
    buf_free(&members);
    return is_open;
}

/* Opens all shards. The recovered log is freed afterwards: each shard has taken what it needs, and
 * the content can be as large as the log. */
static bool open_shards(struct node *node, struct buf *error)
{
    ASSERT(node->wal != NULL && node->shards == NULL);
    node->shards = mem_zero(node->shard_count * sizeof(struct shard *));
    node->startup = startup_new(&(struct startup_options){
        .config = node->config,
        .log = node->log,
        .shards = node->shards,
        .shard_count = node->shard_count,
        .node_id = node->identity.node_id,
        .start_us = node->start_us,
    });
    for (uint32_t id = 0; id < node->shard_count; id++) {
        if (!open_shard(node, id, error))
            return false;
    }
    wal_recovery_free(node->recovery);
    node->recovery = NULL;
    return true;
}

/* ---- threads ---- */

/* Adds the descriptor for signals to the event loop, so that a stop is handled like any other
 * event. */
static bool watch_stop_signals(struct node *node)
{
    ASSERT(node->loop != NULL);
    node->stop = (struct net_source){
        .fd = node->options.stop_fd, .kind = NODE_SOURCE_STOP, .what = NET_READABLE};
    return node->stop.fd < 0 || loop_add(node->loop, &node->stop);
}

/* Creates the event loop. Simulators need none, because they run without threads and sockets. */
static bool open_loop(struct node *node, struct buf *error)
{
    ASSERT(node->loop == NULL);
    node->wake = (struct net_source){.fd = -1};
    if (!node->options.has_threads && !node->options.has_sockets)
        return true;
    node->wake = (struct net_source){.fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC),
                                     .kind = NODE_SOURCE_WAKE,
                                     .what = NET_READABLE};
    node->loop = node->wake.fd < 0 ? NULL : loop_new(EVENTS_MAX);
    if (node->loop != NULL && loop_add(node->loop, &node->wake) && watch_stop_signals(node))
        return true;
    buf_append_string(error, "the kernel refused to create an epoll or event descriptor");
    return false;
}

/* Creates a worker with a low scheduling priority, for flushes and for freeing memory. The event
 * loop and the log get the processor first. */
static struct worker *new_background_worker(struct node *node, const char *name)
{
    /* A completed job must wake the event loop. */
    ASSERT(!node->options.has_threads || node->wake.fd >= 0);
    return node->options.has_threads ? worker_new_background(name, 1, QUEUE_MAX, node->wake.fd)
                                     : worker_new_manual(QUEUE_MAX);
}

/* Creates a worker whose jobs clients wait for. Without threads, node_run_job runs the jobs. */
static struct worker *new_worker(struct node *node, const char *name, int threads)
{
    ASSERT(threads > 0 && (!node->options.has_threads || node->wake.fd >= 0));
    return node->options.has_threads ? worker_new(name, threads, QUEUE_MAX, node->wake.fd)
                                     : worker_new_manual(QUEUE_MAX);
}

/* Creates the worker threads. The log has a thread of its own, because every reply may wait for it.
 * Flushes and reads have separate threads, so that they do not delay each other. */
static void open_workers(struct node *node)
{
    ASSERT(node->wal_worker == NULL);
    node->wal_worker = new_worker(node, "quoin-wal", 1);
    node->store_worker = new_background_worker(node, "quoin-store");
    node->readers = new_worker(node, "quoin-read", (int)node->config->reader_threads);
    node->freer = new_background_worker(node, "quoin-free");
    node->migrate_workers = new_worker(node, "quoin-migrate", MIGRATE_WORKERS);
    for (uint32_t id = 0; id < node->shard_count; id++)
        shard_set_helper(node->shards[id], node->readers, node->options.long_work_min);
}

/* ---- components ---- */

/* Creates health/ before the log is opened, because it finds out whether the disk is full. The log
 * then uses small segments. */
static void open_health(struct node *node)
{
    ASSERT(node->wal == NULL && node->shards == NULL);
    struct health_options options = {
        .disk = node->disk,
        .log = node->log,
        .dir = node->config->dir,
        .disk_size = node->disk_size,
        .limits = health_limits_of(node),
    };
    node->health_limits = options.limits;
    node->health = health_new(&options);
}

/* Passes to health/ the components that it checks. They did not exist when health/ was created. */
static void connect_health_to_components(struct node *node)
{
    ASSERT(node->shards != NULL && node->store_worker != NULL);
    struct health_subjects subjects = {
        .shards = node->shards,
        .shard_count = node->shard_count,
        .wal = node->wal,
        .store_worker = node->store_worker,
        .peers = node->peers,
    };
    health_begin_watching(node->health, &subjects);
}

/* True if the shard has an open entry, to which the next log index belongs. */
static bool has_open_entry(void *context, uint32_t shard)
{
    const struct node *node = context;
    ASSERT(shard < node->shard_count && node->exec != NULL);
    return exec_has_open_entry(node->exec, shard);
}

/* Creates membership/, which adds and removes nodes and keeps the links to all members. */
static void open_membership(struct node *node)
{
    ASSERT(node->shards != NULL && node->identity.cluster_id != 0);
    struct membership_options options = {
        .shards = node->shards,
        .shard_count = node->shard_count,
        .peers = node->peers,
        .wal = node->wal,
        .log = node->log,
        .identity = &node->identity,
        .has_open_entry = has_open_entry,
        .context = node,
    };
    struct member self;
    node_describe_itself(node, &self);
    node->membership = membership_new(&options);
    membership_set_own_address(node->membership, &self);
    membership_set_own_tls_port(node->membership, node_own_tls_port(node));
    /* Sets the member list that the links send in their handshakes. The first turn may already have
     * a handshake. */
    membership_update_links(node->membership);
}

/* Makes hot memory drop all objects, because a snapshot has replaced their rows. */
static void handle_installed_snapshot(void *context, uint32_t shard, uint64_t index,
                                      struct bytes rows)
{
    const struct node *node = context;
    ASSERT(shard < node->shard_count && index > 0);
    exec_handle_installed_snapshot(node->exec, shard, index, rows);
}

/* Creates transfer/, which sends and receives snapshots. */
static void open_transfer(struct node *node)
{
    ASSERT(node->shards != NULL && node->readers != NULL);
    struct transfer_options options = {
        .shards = node->shards,
        .shard_count = node->shard_count,
        .peers = node->peers,
        .log = node->log,
        .readers = node->readers,
        .store_worker = node->store_worker,
        .installed = handle_installed_snapshot,
        .context = node,
    };
    node->transfer = transfer_new(&options);
}

static const char *rename_error_text(enum command_rename_err err)
{
    switch (err) {
    case COMMAND_RENAME_OK:
        break;
    case COMMAND_RENAME_UNKNOWN:
        return "there is no such command";
    case COMMAND_RENAME_TAKEN:
        return "another command has the new name";
    case COMMAND_RENAME_LONG:
        return "the new name is longer than 255 bytes";
    }
    UNREACHABLE();
}

/* Applies the `rename-command` lines in their order. */
static bool rename_commands(struct node *node, struct buf *error)
{
    ASSERT(node->exec == NULL && node->server == NULL); /* Nobody has found a command yet. */
    for (size_t i = 0; i < node->config->rename_count; i++) {
        const struct config_rename *rename = &node->config->renames[i];
        enum command_rename_err err = command_table_rename(
            node->table, bytes_of_string(rename->name), bytes_of_string(rename->new_name));
        if (err == COMMAND_RENAME_OK)
            continue;
        buf_printf(error, "%s: rename-command %s: %s", rename->place, rename->name,
                   rename_error_text(err));
        return false;
    }
    return true;
}

/* Collects the commands of all components. A command is declared where it is implemented. */
static bool create_command_table(struct node *node, struct buf *error)
{
    ASSERT(node->table == NULL);
    node->table = command_table_new();
    command_table_add_all(node->table);
    exec_register_commands(node->table);
    server_register_commands(node->table);
    node->metrics = metrics_new();
    node->admin = admin_new(node->table, node->metrics);
    return rename_commands(node, error);
}

/* Creates exec/. The hash seed comes from quoin.id, because row keys contain hashes. */
static bool open_exec(struct node *node, struct buf *error)
{
    ASSERT(node->table != NULL && node->shards != NULL);
    struct exec_options options = {
        .shards = node->shards,
        .shard_count = node->shard_count,
        .table = node->table,
        .hash_seed = node->identity.seed,
        .seed = node->options.seed,
        .readers = node->readers,
        .freer = node->freer,
        .migrate_workers = node->migrate_workers,
        .log = node->log,
        .limits = exec_limits_of(node),
        .is_memory_only = node->config->memory_only,
        .measure_us = node->options.measure_us,
    };
    node->transfer_limits = transfer_limits_of(node);
    return exec_new(&node->exec, &options, error);
}

/* Creates the server. It begins to listen last, so that a client that can connect also gets
 * replies. */
static bool open_server(struct node *node, struct buf *error)
{
    /* The functions that are registered below use all other components. */
    ASSERT(node->exec != NULL && node->membership != NULL && node->transfer != NULL);
    struct server_options options = {
        .config = node->config,
        .table = node->table,
        .exec = node->exec,
        .log = node->log,
        .rpc = peers_rpc(node->peers),
        .loop = node->options.has_sockets ? node->loop : NULL,
        .measure_us = node->options.measure_us,
        .seed = node->options.seed,
        .metrics = node->metrics,
        .owner = {.context = node, .is_replica = is_replica},
    };
    node->server = server_new(&options);
    node_register_read_index(node);
    server_register_config_set_function(node->server, apply_changed_config, node);
    server_register_tls_port_function(node->server, find_tls_port_of_leader, node);
    if (!server_load_users(node->server, error) || !server_load_certificates(node->server, error))
        return false;
    node_doubt_users(node);
    /* Called when certificates change. The links have already loaded the present ones. */
    server_register_certificate_loader(node->server, load_link_certificates, node);
    const char *why;
    if (!node->options.has_sockets || server_listen(node->server, &why))
        return true;
    buf_append_string(error, why);
    return false;
}

/* Passes all other components to the commands of operators. */
static void open_admin(struct node *node)
{
    struct cluster_state cluster = {
        .config = node->config,
        .log = node->log,
        .identity = &node->identity,
        .now = &node->now,
        .start_us = node->start_us,
        .shards = node->shards,
        .shard_count = node->shard_count,
        .wal = node->wal,
        .exec = node->exec,
        .membership = node->membership,
        .health = node->health,
        .peers = node->peers,
        .home = node->home,
    };
    admin_open(node->admin, &cluster, node->server, node->options.seed);
}

/* Adds the tables that admin_open has not added. */
static void add_metrics(struct node *node)
{
    exec_add_metrics(node->exec, node->metrics);
    metrics_add(node->metrics, &wal_metrics, node->wal);
    transfer_add_metrics(node->transfer, node->metrics);
    if (node->peers != NULL)
        metrics_add(node->metrics, &peers_metrics, node->peers);
    node_add_budget_metrics(node);
    startup_add_metrics(node->startup, node->metrics);
}

/* ---- opening and closing the node ---- */

/* Opens all components. The order matters: first the lock and the identity, then the cluster, the
 * log, and the shards, and clients last. So everything that a message or reply depends on is
 * durable before it is sent. */
static bool open_components(struct node *node, struct buf *error)
{
    ASSERT(node->config->dir != NULL);
    node->memory_max = node_object_memory_max(node);
    if (!create_command_table(node, error) || !node_open_dir(node, error))
        return false;
    /* Simulators have a store in memory, whose errors they control. */
    if (node->kv == NULL) {
        node->leveldb = kv_leveldb_new(node->disk, node->config->block_cache_size);
        const struct kv_values_options options = {.seed = node->options.seed,
                                                  .files_max = node_value_files_max(node->config),
                                                  .database_count = node->shard_count};
        node->kv = node->own_kv = kv_values_new(node->disk, node->leveldb, &options);
    }
    if (!open_loop(node, error) || !node_open_peers(node, error) || !node_join_cluster(node, error))
        return false;
    open_health(node);
    if (!open_wal(node, error) || !open_shards(node, error) || !node_record_log_exists(node, error))
        return false;
    node->published = mem_zero(node->shard_count * sizeof(*node->published));
    open_membership(node);
    /* The shards were opened on this thread. Only turns use the workers. */
    open_workers(node);
    connect_health_to_components(node);
    open_transfer(node);
    if (!open_exec(node, error) || !open_server(node, error))
        return false;
    node_open_forwarding(node);
    node_open_watchdog(node);
    open_admin(node);
    add_metrics(node);
    return true;
}

bool node_open(struct node **out, const struct node_options *options, struct buf *error)
{
    ASSERT(options->config != NULL && options->log != NULL && options->disk != NULL);
    ASSERT(options->config->shards > 0 && options->read_clocks != NULL);
    struct node *node = mem_zero(sizeof(*node));
    node->options = *options;
    node->config = options->config;
    node->log = options->log;
    node->disk = options->disk;
    node->kv = options->kv;
    node->shard_count = (uint32_t)options->config->shards;
    if (node->config->memory_only)
        node_use_memory_only(node);
    node->now = options->read_clocks(options->clock_context);
    node->start_us = node->now.boot_us;
    *out = NULL;
    if (!open_components(node, error)) {
        /* node_close accepts a node of which only some components are open. */
        node_close(node);
        return false;
    }
    ASSERT(node->server != NULL && node->recovery == NULL);
    *out = node;
    return true;
}

/* Returns how many jobs wait, are running, or are complete but not handled yet. */
static size_t count_jobs(const struct node *node)
{
    return worker_job_count(node->wal_worker) + worker_job_count(node->store_worker) +
           worker_job_count(node->readers) + worker_job_count(node->freer) +
           worker_job_count(node->migrate_workers);
}

/* Runs all jobs here if there are no threads that could run them. */
static void run_waiting_jobs(struct node *node)
{
    while (!node->options.has_threads && node_waiting_jobs(node) > 0)
        node_run_job(node, 0);
}

/* Waits for jobs in progress, because they use memory that is freed next, and for suspended
 * commands. The number of rounds is limited: a command may wait for a stalled disk, or for LevelDB
 * to be opened again, which only a turn can do. */
static void wait_for_jobs(struct node *node)
{
    enum { ROUNDS_MAX = 20000, IDLE_ROUNDS_MAX = 64, ROUND_US = 100 };
    ASSERT(node->exec != NULL && node->wal_worker != NULL);
    int idle_rounds = 0;
    for (int round = 0; round < ROUNDS_MAX; round++) {
        idle_rounds = count_jobs(node) > 0 ? 0 : idle_rounds + 1;
        run_waiting_jobs(node);
        node_handle_done_jobs(node);
        while (exec_next_finished_request(node->exec) != NULL)
            continue;
        bool has_work = exec_has_work(node->exec) || exec_resumes_run_next_turn(node->exec);
        if (count_jobs(node) == 0 && (!has_work || idle_rounds >= IDLE_ROUNDS_MAX))
            return;
        exec_begin_turn(node->exec, node->now);
        if (node->options.has_threads)
            (void)usleep(ROUND_US);
    }
}

/* Ends all worker threads. This happens before the components are freed, because jobs use their
 * memory. */
static void close_workers(struct node *node)
{
    ASSERT(node->exec != NULL || node->server == NULL);
    /* Long jobs of commands end early, so that the process does not wait for them. */
    if (node->exec != NULL)
        exec_cancel_offloads(node->exec);
    if (node->server != NULL)
        wait_for_jobs(node);
    worker_free(node->wal_worker);
    worker_free(node->store_worker);
    worker_free(node->readers);
    worker_free(node->freer);
    worker_free(node->migrate_workers);
    /* Until here, a job could use the memory of a suspended command. */
    if (node->exec != NULL)
        exec_abandon_runs(node->exec);
}

/* Closes all components in reverse order. If all rows are in LevelDB, the log is shortened as well,
 * which makes the next start faster. */
void node_close(struct node *node)
{
    if (node == NULL)
        return;
    ASSERT(!node->has_settled || node->stopping == NODE_FLUSHING);
    close_workers(node);
    node_close_watchdog(node);
    server_free(node->server);
    /* The memory of all requests is free now. */
    ASSERT(node->exec == NULL || exec_blocked_count(node->exec) == 0);
    exec_free(node->exec);
    node_close_forwarding(node);
    transfer_free(node->transfer);
    membership_free(node->membership);
    health_free(node->health);
    peers_close(node->peers);
    buf_free(&node->commit_questions);
    for (uint32_t id = 0; node->shards != NULL && id < node->shard_count; id++)
        shard_close(node->shards[id]);
    mem_free(node->shards);
    startup_free(node->startup);
    wal_recovery_free(node->recovery);
    if (node->has_settled)
        wal_shorten(node->wal);
    wal_free(node->wal);
    mem_free(node->wal_dir);
    mem_free(node->published);
    admin_free(node->admin);
    metrics_free(node->metrics);
    command_table_free(node->table);
    loop_free(node->loop);
    /* The descriptor is 0 if the start failed before open_loop, and -1 if there is no loop. */
    if (node->loop != NULL || node->wake.fd > 0)
        (void)close(node->wake.fd);
    kv_values_free(node->own_kv);
    kv_leveldb_free(node->leveldb);
    if (node->config->memory_only)
        node_free_memory_only(node);
    lock_release(node->lock);
    mem_free(node);
}

void node_request_shutdown(struct node *node)
{
    ASSERT(node->server != NULL); /* before that, wait_for_cluster handles the signals */
    node->is_hurried |= node->stopping != NODE_NOT_STOPPING;
    log_write(node->log, LOG_LEVEL_WARNING,
              node->is_hurried ? "Received another signal to stop: skipping the final flush"
                               : "Received a signal to stop: shutting down");
    if (node->stopping == NODE_NOT_STOPPING)
        node->stopping = NODE_SETTLING;
}

struct server *node_server(struct node *node)
{
    ASSERT(node->server != NULL);
    return node->server;
}

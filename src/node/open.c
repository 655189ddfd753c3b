/* Opens the node. open_components shows the order in which the components are opened. */
#include <stdio.h>
#include <sys/eventfd.h>

#include "base/os/disk_read_only.h"
#include "base/util/mem.h"
#include "base/util/stable_array.h"
#include "base/util/steps.h"
#include "commands/core/foreign_names.h"
#include "commands/registry/register.h"
#include "data/keyspace/head_row.h"
#include "exec/commands/register.h"
#include "exec/exec.h"
#include "exec/exec_metrics.h"
#include "exec/leadership.h"
#include "exec/task/lend.h"
#include "exec/warm/uses_file.h"
#include "fsm/leveldb/kv_leveldb.h"
#include "node/address.h"
#include "node/internal.h"
#include "ops/cluster/cluster_state.h"
#include "ops/encryption/encryption_command.h"
#include "raft/group/openings.h"
#include "raft/group/split.h"
#include "raft/peers/peers_metrics.h"
#include "raft/snapshot/snapshot_metrics.h"
#include "raft/wal/journal.h"
#include "raft/wal/wal_metrics.h"
#include "router/forward/origin.h"
#include "server/access/audit.h"
#include "server/resp/tls_settings.h"
#include "server/dynamo/dynamo.h"
#include "server/s3/s3.h"
#include "server/sqs/jobs.h"

enum {
    EVENTS_MAX = 1024,
    WRITE_BUFFER_SUM = 64 << 20, /* bytes of LevelDB's write buffers, for all shards together */
    WRITE_BUFFER_MIN = 256 << 10,
    WRITE_BUFFER_MAX = 4 << 20,
    /* Bytes of flushed rows that LevelDB may keep in memory under load, for all shards together. A
     * small maxmemory has flushes of 4 MB, and a delayed flush has up to 12 MB. */
    BUSY_MEMTABLE_SUM = 12 << 20,
    /* A start on a full disk writes up to two memtables into the space of the ballast, which is a
     * twelfth of a small disk (raft/health/ballast.c). */
    BUSY_MEMTABLE_DISK_SHARE = 24,
    /* Tables of all shards whose index and filters LevelDB keeps in memory. */
    OPEN_FILES_SUM = KV_LEVELDB_TABLE_FILES_MAX,
    OPEN_FILES_MIN = 64,
    OPENING_THREADS = 8, /* they mostly wait for the disk */
    /* The longest time that a start spends on opening tables. It suffices for about 1 GB of tables
     * in the page cache. */
    OPEN_TABLES_US = 250000,
    /* Segment size of the write-ahead log after a start on a full disk. */
    SEGMENT_SIZE_FULL = 1 << 20,
};

/* ---- configuration ---- */

/* Gives raft/membership/ its directives, and the addresses under which this node is reached. */
static void configure_membership(struct node *node)
{
    struct member self;
    address_describe_node(node->config, &node->directory.identity, &self);
    membership_set_own_address(node->membership, &self);
    membership_set_own_tls_port(node->membership, address_tls_port(node->config));
    membership_set_balancing(node->membership, node->config->balance_leaders);
}

void node_apply_config(struct node *node)
{
    if (node->origin != NULL)
        origin_set_timeout(node->origin, (uint64_t)node->config->forward_timeout_ms * 1000);
    configure_membership(node);
    limits_update(&node->limits);
    exec_set_limits(node->exec, limits_for_exec(&node->limits, node->options.long_work_min));
    node->replicas.backlog_excess_max = node->limits.backlog_excess_max;
    REPLICAS_FOR_EACH(&node->replicas, id) {
        shard_set_apply_backlog_max(node_shard(node, id), node->limits.backlog_max);
        shard_set_election_timeout(node_shard(node, id), node->limits.election_timeout_us);
    }
    if (wal_sync_mode(node->wal) != node->limits.sync)
        wal_set_sync_mode(node->wal, node->limits.sync);
    log_set_hides_user_data(node->log, config_hides_user_data(node->config));
    log_set_level(node->log, (enum log_level)node->config->loglevel);
    log_set_format(node->log, (enum log_format)node->config->log_format,
                   (enum log_timestamp)node->config->log_timestamp_format);
}

/* The server calls this function after CONFIG SET. It passes the whole configuration again, so that
 * no directive needs code of its own here. */
static void apply_changed_config(void *context)
{
    struct node *node = context;
    node_apply_config(node);
    ports_apply_config(node->ports);
}

/* The server calls this function when a directive for TLS is set. */
static bool load_certificates(void *context, struct buf *error)
{
    struct node *node = context;
    struct tls_files files = tls_settings_files(node->config);
    bool are_valid = ports_load_certificates(node->ports, error) &&
                     (node->peers == NULL || peers_load_certificates(node->peers, &files, error));
    ports_finish_certificates(node->ports, are_valid);
    return are_valid;
}

/* Returns the TLS port of the node to which clients of the shard are redirected; 0: unknown. */
static uint16_t find_tls_port_of_leader(void *context, uint32_t shard)
{
    const struct node *node = context;
    uint64_t leader = node->published[shard].leader;
    return leader == 0 ? 0 : membership_tls_port(node->membership, leader);
}

static bool is_replica(void *context)
{
    const struct node *node = context;
    return admin_is_replica(node->admin);
}

/* ---- recovery ---- */

/* The log must have a group for each shard of the first start, and for each child up to its newest
 * one, because the votes of a missing group are lost. */
static bool check_wal_groups(const struct node *node, struct buf *error)
{
    for (uint32_t id = 0; id < node->config->shards || id < wal_group_count(node->wal); id++) {
        if (wal_has_group(node->wal, id))
            continue;
        buf_printf(error, "%s: the log lacks shard %u", node->directory.wal_dir, id);
        return false;
    }
    return true;
}

/* Opens and reads the write-ahead log. If the log is damaged, the start fails. A torn tail is cut
 * off and reported in the server log. */
static bool open_wal(struct node *node, struct wal_recovery **recovery, struct buf *error)
{
    ASSERT(node->wal == NULL && node->health != NULL);
    ASSERT(node->directory.identity.cluster_id != 0); /* the log belongs to one cluster */
    struct journal *journal = node->directory.journal;
    struct buf note = {0};
    uint64_t segment_size = node->limits.health.segment_size;
    struct wal_options options = {
        .dir = node->directory.wal_dir,
        .group_count = node->replicas.shard_count,
        /* On a full disk LevelDB needs the remaining space to open. */
        .segment_size = health_found_full_disk(node->health) ? SEGMENT_SIZE_FULL : segment_size,
        .sync = node->limits.sync,
        .store_id = node->directory.identity.store_id,
        .new_secret = node->options.log_secret,
        .was_begun = journal == NULL && directory_has_log(&node->directory),
    };
    enum wal_err err =
        wal_open(&node->wal, node->directory.data_disk, &options, recovery, &note, error);
    if (note.size > 0)
        log_write(node->log, LOG_LEVEL_WARNING, "Write-ahead log: recovery: %.*s", (int)note.size,
                  (const char *)note.data);
    buf_free(&note);
    node->directory.has_lost_promises = err == WAL_GONE || err == WAL_DAMAGED;
    if (node->directory.has_lost_promises && node->directory.identity.members.count != 1)
        shard_append_repair_command(node_id(node), error);
    return err == WAL_OK && check_wal_groups(node, error) &&
           (journal == NULL || wal_make_volatile(node->wal, journal, *recovery, error));
}

static size_t clamp(size_t value, size_t min, size_t max)
{
    ASSERT(min <= max);
    return value < min ? min : value > max ? max : value;
}

/* True if the shard may have other members, which could have its rows. The identity names the
 * founders of the cluster. Members that were added later are in the member list that is logged
 * with the flushed index. */
static bool may_have_other_members(const struct node *node, const struct wal_recovery *recovery,
                                   uint32_t id)
{
    struct members marked;
    const struct buf *bytes = &wal_recovery_group(recovery, id)->members;
    return node->directory.identity.members.count != 1 ||
           (bytes->size > 0 && members_decode(buf_bytes(bytes), &marked) && marked.count > 1);
}

static size_t busy_memtable_sum(const struct node *node)
{
    uint64_t share = node->limits.disk_size / BUSY_MEMTABLE_DISK_SHARE;
    return share == 0 || share > BUSY_MEMTABLE_SUM ? BUSY_MEMTABLE_SUM : (size_t)share;
}

/* The result borrows `members`, and `dir`, which gets the path. */
static struct shard_options make_shard_options(struct node *node, struct wal_recovery *recovery,
                                               uint32_t id, struct bytes members, struct buf *dir)
{
    buf_printf(dir, "%s/shard-%04u", node->config->dir, id);
    buf_append_u8(dir, 0);
    return (struct shard_options){
        .id = id,
        .node_id = node_id(node),
        .store_id = node->directory.identity.store_id,
        .seed = node->options.seed + id,
        .wal = node->wal,
        .recovered = wal_recovery_group(recovery, id),
        .wal_is_fresh = recovery->fresh,
        .has_others = may_have_other_members(node, recovery, id),
        .tail_max = node->limits.log_tail / node->replicas.shard_count,
        .apply_backlog_max = node->limits.backlog_max,
        .boot_us = node->now.boot_us,
        .wall_us = node->now.wall_us,
        .has_lost_promises = &node->directory.has_lost_promises,
        .store =
            {
                .dir = (const char *)dir->data,
                .disk = node->directory.data_disk,
                .env = node->directory.kv,
                .identity = node->directory.identity.cluster_id,
                .shard = id,
                .due_ms = head_row_earliest_expiry_ms,
                .write_buffer_size = clamp(WRITE_BUFFER_SUM / node->replicas.shard_count,
                                           WRITE_BUFFER_MIN, WRITE_BUFFER_MAX),
                .busy_memtable_size_max = busy_memtable_sum(node) / node->replicas.shard_count,
                .open_files_max = (uint32_t)clamp(OPEN_FILES_SUM / node->replicas.shard_count,
                                                  OPEN_FILES_MIN, OPEN_FILES_SUM),
                /* The first generation is created together with the log. If it is missing later,
                   rows were lost (L4). */
                .create = wal_recovery_group(recovery, id)->hard.term == 0,
                .members = members,
            },
    };
}

/* The child of a split gets its first rows and members from a clone or a snapshot. Until then it
 * is like a member that has lost its rows, even on a single node. */
static void begin_as_child(struct shard_options *options, struct buf *no_members)
{
    buf_clear(no_members);
    members_append(no_members, &(struct members){0});
    options->is_child = true;
    options->wal_is_fresh = options->store.create = false;
    options->has_others |= options->recovered->base.index == 0;
    options->store.members = buf_bytes(no_members);
}

struct shard *node_open_child(struct node *node, uint32_t id)
{
    struct buf dir = {0}, members = {0}, error = {0};
    struct wal_recovery none = {0};
    bool is_new = !wal_has_group(node->wal, id);
    if (is_new)
        DURABLE_STEP_VOID(group_put, wal_add_group(node->wal, id));
    struct shard_options options = make_shard_options(node, is_new ? &none : node->early_children,
                                                      id, bytes_of(NULL, 0), &dir);
    begin_as_child(&options, &members);
    options.is_new = is_new;
    struct shard *shard;
    if (!shard_open(&shard, &options, &error))
        log_write_limited(node->log, node->now.boot_us, LOG_LEVEL_WARNING,
                          "Shard %u: cannot be opened: %.*s", id, (int)error.size,
                          (const char *)error.data);
    buf_free(&dir);
    buf_free(&members);
    buf_free(&error);
    return shard;
}

/* A volatile shard begins with the rows of the journal. Without a term, it has promised nothing. */
static void begin_with_journal(const struct directory *directory, struct shard_options *options)
{
    const struct journal_base *base = journal_base(directory->journal, options->id);
    options->has_lost_memory = !directory->is_epoch_new && options->recovered->hard.term > 0;
    options->store.create = true;
    options->store.first = (struct store_meta){.applied_index = base->index,
                                               .applied_term = base->term,
                                               .stamp_us = base->stamp_us,
                                               .lineage = buf_bytes(&base->lineage)};
    options->store.first_rows = buf_bytes(&base->rows);
    if (base->members.size > 0)
        options->store.members = buf_bytes(&base->members);
}

/* A shard with lost rows is opened as well: it votes and stores entries until a snapshot
 * arrives. */
static bool open_next_shard(struct node *node, struct shard_openings *openings, uint32_t id,
                            struct buf *error)
{
    uint64_t duration_us;
    struct shard *shard;
    bool is_open = shard_openings_next(openings, &shard, &duration_us, error);
    startup_record_open(node->startup, id, duration_us);
    if (!is_open)
        return false;
    replicas_add(&node->replicas, shard); /* node_close closes what is open. */
    shard_set_election_timeout(shard, node->limits.election_timeout_us);
    if (!shard_should_have_rows(shard))
        buf_clear(error); /* The shard is on other nodes, or has not arrived yet. */
    if (error->size > 0) {
        log_write(node->log, LOG_LEVEL_WARNING, "Shard %u: recovery: %s%.*s", id,
                  shard_has_lost_rows(shard)
                      ? "rows are lost, waiting for a snapshot from another member: "
                      : "",
                  (int)error->size, (const char *)error->data);
        buf_clear(error);
    }
    return true;
}

/* Simulators need a fixed order. On a full disk, LevelDB has room for one opening at most. */
static int count_opening_threads(const struct node *node)
{
    if (!node->options.has_threads || node->replicas.shard_count == 1 ||
        health_found_full_disk(node->health))
        return 0;
    return node->replicas.shard_count < OPENING_THREADS ? (int)node->replicas.shard_count
                                                        : OPENING_THREADS;
}

static bool open_each_shard(struct node *node, struct wal_recovery *recovery, struct buf *error)
{
    uint32_t count = node->replicas.shard_count = wal_group_count(node->wal);
    struct shard_options *options = mem_alloc(count * sizeof(*options));
    struct buf *dirs = mem_zero(count * sizeof(*dirs)), members = {0}, no_members = {0};
    members_append(&members, &node->directory.identity.members);
    for (uint32_t id = 0; id < count; id++) {
        options[id] = make_shard_options(node, recovery, id, buf_bytes(&members), &dirs[id]);
        if (node->directory.journal != NULL)
            begin_with_journal(&node->directory, &options[id]);
        if (id >= node->config->shards)
            begin_as_child(&options[id], &no_members);
    }
    struct shard_openings *openings =
        shard_openings_begin(options, count, count_opening_threads(node), node->options.measure_us);
    bool is_open = true;
    for (uint32_t id = 0; id < count && is_open; id++)
        is_open = open_next_shard(node, openings, id, error);
    shard_openings_end(openings);
    for (uint32_t id = 0; id < count; id++)
        buf_free(&dirs[id]);
    buf_free(&members);
    buf_free(&no_members);
    mem_free(dirs);
    mem_free(options);
    return is_open;
}

static bool open_shards(struct node *node, struct wal_recovery *recovery, uint64_t start_us,
                        struct buf *error)
{
    ASSERT(node->wal != NULL);
    node->startup = startup_new(&(struct startup_options){
        .config = node->config,
        .log = node->log,
        .replicas = &node->replicas,
        .slot_rules = &node->directory.identity.slot_rules,
        .node_id = node_id(node),
        .start_us = start_us,
    });
    if (!open_each_shard(node, recovery, error) || !node_restore_slot_table(node, error))
        return false;
    if (node->options.measure_us != NULL)
        shard_open_tables(&node->replicas, OPEN_TABLES_US, node->options.measure_us);
    if (node->replicas.shard_count > 1)
        active_set_attach(&node->replicas);
    node->replicas.backlog_excess_max = node->limits.backlog_excess_max;
    return true;
}

/* Opens the log and the shards. The recovered log is freed afterwards: each shard has taken what it
 * needs, and the content can be as large as the log. Only children that open later still need it.
 */
static bool recover(struct node *node, uint64_t start_us, struct buf *error)
{
    struct wal_recovery *recovery = NULL;
    bool is_open = open_wal(node, &recovery, error) && open_shards(node, recovery, start_us, error);
    if (is_open && wal_group_count(node->wal) > node->replicas.shard_count)
        node->early_children = recovery;
    else
        wal_recovery_free(recovery);
    return is_open;
}

/* ---- threads ---- */

/* Adds the descriptor for signals to the event loop, so that a stop is handled like any other
 * event. */
static bool watch_stop_signals(struct node *node)
{
    node->stop = (struct net_source){
        .fd = node->options.stop_fd, .kind = NODE_SOURCE_STOP, .what = NET_READABLE};
    return node->stop.fd < 0 || loop_add(node->loop, &node->stop);
}

/* Creates the event loop. Simulators need none, because they run without threads and sockets. */
static bool open_loop(struct node *node, struct buf *error)
{
    ASSERT(node->loop == NULL);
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

static void open_workers(struct node *node)
{
    workers_open(&node->workers, (int)node->config->reader_threads,
                 node->options.has_threads ? node->wake.fd : -1);
    REPLICAS_FOR_EACH(&node->replicas, id)
        node_set_shard_helper(node, node_shard(node, id));
}

/* ---- components ---- */

/* Creates raft/health/ before the log is opened, because it finds out whether the disk is full. The
 * log then uses small segments. */
static void open_health(struct node *node)
{
    ASSERT(node->wal == NULL);
    struct health_options options = {
        .disk = node->directory.data_disk,
        .log = node->log,
        .dir = node->config->dir,
        .disk_size = node->directory.disk_size,
        .limits = node->limits.health,
    };
    node->health = health_new(&options);
    if (health_found_full_disk(node->health))
        uses_file_delete(options.disk, options.dir);
}

/* Passes to raft/health/ the components that it checks. They did not exist when raft/health/ was
 * created. */
static void connect_health_to_components(struct node *node)
{
    struct health_subjects subjects = {
        .replicas = &node->replicas,
        .wal = node->wal,
        .helper = node->workers.readers,
        .peers = node->peers,
    };
    health_begin_watching(node->health, &subjects);
}

/* True if the shard has an open entry, to which the next log index belongs. */
static bool has_open_entry(void *context, uint32_t shard)
{
    const struct node *node = context;
    return lend_has_open_entry(node->exec, shard);
}

/* Creates raft/membership/, which adds and removes nodes and keeps the links to all members. */
static void open_membership(struct node *node)
{
    ASSERT(node->directory.identity.cluster_id != 0);
    struct membership_options options = {
        .replicas = &node->replicas,
        .peers = node->peers,
        .wal = node->wal,
        .log = node->log,
        .identity = &node->directory.identity,
        .has_open_entry = has_open_entry,
        .context = node,
        .has_stated_address = address_is_stated(node->config, &node->directory.identity),
        .has_seeds = node->config->join[0] != 0,
        .node_max_file = node->config->node_max_file[0] != 0 ? node->config->node_max_file : NULL,
        .disk = disk_read_only(),
    };
    struct buf ignored = {0}; /* node_open_peers has checked the list */
    if (!cluster_list_parse(node->config->cluster, &options.listed, &ignored))
        options.listed.count = 0;
    buf_free(&ignored);
    node->membership = membership_new(&options);
    configure_membership(node);
    /* Sets the member list that the links send in their handshakes. The first turn may already have
     * a handshake. */
    membership_update_links(node->membership);
}

static void open_upgrade(struct node *node)
{
    node->upgrade = upgrade_new(&(struct upgrade_options){
        .identity = &node->directory.identity,
        .disk = node->directory.disk,
        .dir = node->config->dir,
        .replicas = &node->replicas,
        .peers = node->peers,
        .log = node->log,
    });
}

/* Makes the object cache drop all objects, because a snapshot has replaced their rows. */
static void handle_installed_snapshot(void *context, uint32_t shard, uint64_t index,
                                      struct bytes rows)
{
    struct node *node = context;
    ASSERT(shard < node->replicas.shard_count && index > 0);
    leadership_handle_snapshot(node->exec, shard, index, rows);
    node_follow_splits(node);
    server_empty_outbox(node->server);
}

/* Creates raft/snapshot/, which sends and receives snapshots. */
static void open_snapshots(struct node *node)
{
    struct snapshots_options options = {
        .replicas = &node->replicas,
        .peers = node->peers,
        .log = node->log,
        .readers = node->workers.readers,
        .store_worker = node->workers.store,
        .installed = handle_installed_snapshot,
        .child_keeps = catalog_child_keeps,
        .context = node,
    };
    node->snapshots = snapshots_new(&options);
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
    ASSERT(node->exec == NULL); /* Nobody has found a command yet. */
    for (size_t i = 0; i < node->config->rename_count; i++) {
        const struct config_rename *rename = &node->config->renames[i];
        enum command_rename_err err = command_table_rename(
            node->table, bytes_of_string(rename->name), bytes_of_string(rename->new_name));
        if (err == COMMAND_RENAME_OK)
            continue;
        if (err == COMMAND_RENAME_UNKNOWN && command_is_foreign(bytes_of_string(rename->name))) {
            log_write(node->log, LOG_LEVEL_NOTICE,
                      "%s: rename-command %s: no effect: Quoin has no such command", rename->place,
                      rename->name);
            continue;
        }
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
    node->server = server_new(node->table);
    node->metrics = metrics_new();
    node->admin = admin_new(node->table, node->metrics);
    node->observe = observe_new(node->table);
    observe_keep_events(node->observe, node->log);
    node->upstream = upstream_new(node->table);
    node->rotation = rotation_new();
    command_table_add(node->table, encryption_commands, node->rotation);
    return rename_commands(node, error);
}

static struct tls *new_tls_for_migrate(const void *config, struct buf *error)
{
    return tls_settings_new_for_dialling(config, error);
}

/* Creates exec/. The hash seed comes from quoin.id, because row keys contain hashes. */
static bool open_exec(struct node *node, struct buf *error)
{
    struct exec_options options = {
        .replicas = &node->replicas,
        .table = node->table,
        .slot_map = &node->slot_map,
        .hash_seed = node->directory.identity.seed,
        .seed = node->options.seed,
        .readers = node->workers.readers,
        .freer = node->workers.freer,
        .migrate = {node->workers.migrate, node->config->tls_cluster ? new_tls_for_migrate : NULL,
                    node->config},
        .warm = {peers_rpc(node->peers), node->directory.data_disk, node->config->dir,
                 node->workers.export},
        .log = node->log,
        .limits = limits_for_exec(&node->limits, node->options.long_work_min),
        .measure_us = node->options.measure_us,
    };
    return exec_new(&node->exec, &options, error);
}

/* Creates the server. It begins to listen last, so that a client that can connect also gets
 * replies. */
static bool open_server(struct node *node, struct buf *error)
{
    struct server_options options = {
        .config = node->config,
        .table = node->table,
        .exec = node->exec,
        .slot_rules = node->slot_map.rules,
        .first_shard = node_shard(node, 0),
        .node_id = node_id(node),
        .store_id = node->directory.identity.store_id,
        .start_id = node->options.seed,
        .log = node->log,
        .rpc = peers_rpc(node->peers),
        .loop = node->options.has_sockets ? node->loop : NULL,
        .measure_us = node->options.measure_us,
        .seed = node->options.seed ^ node->options.hash_secret,
        .metrics = node->metrics,
        .owner = {.context = node,
                  .is_replica = is_replica,
                  .apply_config = apply_changed_config,
                  .load_certificates = load_certificates,
                  .find_tls_port = find_tls_port_of_leader},
    };
    server_open(node->server, &options);
    if (!server_load_users(node->server, node->options.acl_text, error) ||
        !audit_open_file(server_audit(node->server), error) ||
        !server_load_certificates(node->server, error))
        return false;
    node_audit_repair(node);
    node->audited_members_version = shard_members_version(node_shard(node, 0));
    node_doubt_users(node);
    const char *why;
    if (!node->options.has_sockets || server_listen(node->server, &why))
        return true;
    buf_append_string(error, why);
    return false;
}

static void open_read_index(struct node *node)
{
    struct read_index_options options = {
        .rpc = peers_rpc(node->peers),
        .config = node->config,
        .now = &node->now,
        .replicas = &node->replicas,
        .health = node->health,
        .exec = node->exec,
        .node_id = node_id(node),
    };
    if (node->peers != NULL)
        node->read_index = read_index_new(&options);
}

static void open_cuts(struct node *node)
{
    node->watermarks = watermarks_new(&(struct watermarks_options){
        .rpc = peers_rpc(node->peers),
        .now = &node->now,
        .replicas = &node->replicas,
        .exec = node->exec,
    });
    node->cuts = cuts_new(&(struct cuts_options){
        .rpc = peers_rpc(node->peers),
        .now = &node->now,
        .replicas = &node->replicas,
        .exec = node->exec,
        .watermarks = node->watermarks,
        .worker = node->workers.export,
    });
}

static void open_clock_guard(struct node *node)
{
    node->clock_guard = clock_guard_new(&(struct clock_guard_options){
        .log = node->log,
        .now = &node->now,
        .watermarks = node->watermarks,
        .disk = node->directory.data_disk,
        .dir = node->config->dir,
        .worker = node->workers.export,
        .store_id = node->directory.identity.store_id,
        .boot_id = node->config->memory_only ? 0 : node->options.boot_id,
    });
}

static void open_archive(struct node *node)
{
    node->archive = archive_open(&(struct archive_options){
        .disk = node->directory.data_disk,
        .dir = node->config->dir,
        .cluster_id = node->directory.identity.cluster_id,
        .replicas = &node->replicas,
        .rpc = peers_rpc(node->peers),
        .exec = node->exec,
        .watermarks = node->watermarks,
        .writer = node->workers.archive,
        .readers = node->workers.history,
        .log = node->log,
        .now = &node->now,
        .keep_us = node_archive_keep_us(node),
        .is_memory_only = node->config->memory_only,
    });
}

static void open_placement(struct node *node)
{
    node->placement = placement_new(&(struct placement_options){
        .config = node->config,
        .log = node->log,
        .now = &node->now,
        .node_id = node_id(node),
        .disk_size = node->directory.disk_size,
        .shards_max = node->options.planned_shards_max,
        .disk_reserve = &node->limits.health.disk_reserve,
        .replicas = &node->replicas,
        .slot_map = &node->slot_map,
        .peers = node->peers,
        .rpc = peers_rpc(node->peers),
        .health = node->health,
        .membership = node->membership,
        .snapshots = node->snapshots,
        .exec = node->exec,
        .cuts = node->cuts,
        .archive = node->archive,
    });
}

static void open_saves(struct node *node)
{
    node->saves = saves_new(&(struct saves_options){
        .config = node->config,
        .now = &node->now,
        .log = node->log,
        .disk = node->options.disk,
        .spool_disk = node->directory.real_disk,
        .exec = node->exec,
        .cuts = node->cuts,
        .worker = node->workers.export,
        .cluster_id = node->directory.identity.cluster_id,
        .disk_reserve = &node->limits.health.disk_reserve,
        .has_data = watermarks_highest_us(node->watermarks) > 0,
    });
}

static void open_rotation(struct node *node)
{
    const struct config *config = node->config;
    struct rotation_options options = {
        .dir = node->directory.encrypted,
        .source = directory_key_source(config),
        .masters = node->options.master_keys,
        .data_dir = config->dir,
        .copy_names = {config->dbfilename, config->appendfilename, config->appenddirname},
        .allows_plain_copies = &config->encryption_allow_plain_copies,
        .worker = node->workers.keys,
        .is_paced = node->options.has_threads,
        .disk_reserve = &node->limits.health.disk_reserve,
        .now = &node->now,
        .log = node->log,
    };
    rotation_open(node->rotation, &options);
}

static void open_stopping(struct node *node)
{
    struct stopping_options options = {
        .log = node->log,
        .replicas = &node->replicas,
        .wal = node->wal,
        .exec = node->exec,
        .server = node->server,
        .sentinel = ports_sentinel(node->ports),
        .health = node->health,
        .membership = node->membership,
        .node_id = node_id(node),
        .has_links = node->peers != NULL,
    };
    node->stopping = stopping_new(&options);
}

/* Passes all other components to the commands of operators, and to imports. */
static bool open_admin(struct node *node, uint64_t start_us, struct buf *error)
{
    struct cluster_state cluster = {
        .config = node->config,
        .log = node->log,
        .identity = &node->directory.identity,
        .now = &node->now,
        .start_us = start_us,
        .replicas = &node->replicas,
        .slot_map = &node->slot_map,
        .wal = node->wal,
        .exec = node->exec,
        .watermarks = node->watermarks,
        .cuts = node->cuts,
        .archive = node->archive,
        .saves = node->saves,
        .membership = node->membership,
        .placement = node->placement,
        .upgrade = node->upgrade,
        .health = node->health,
        .peers = node->peers,
        .origin = node->origin,
    };
    if (!ports_connect(node->ports, &cluster, node->server, node->workers.ports,
                       peers_rpc(node->peers), node->options.seed ^ node->options.hash_secret,
                       error))
        return false;
    cluster.named_master = sentinel_named_master(ports_sentinel(node->ports));
    admin_open(node->admin, &cluster, node->server, node->options.seed);
    observe_open(node->observe, &(struct observe_options){.cluster = &cluster,
                                                          .server = node->server,
                                                          .metrics = node->metrics,
                                                          .rpc = peers_rpc(node->peers)});
    struct upstream_options upstream = {
        .cluster = cluster, .server = node->server, .wake_fd = node->wake.fd};
    return upstream_open(node->upstream, &upstream, error);
}

/* Adds the tables that admin_open has not added. */
static void add_metrics(struct node *node)
{
    exec_add_metrics(node->exec, node->metrics);
    metrics_add(node->metrics, &wal_metrics, node->wal);
    metrics_add(node->metrics, &wal_histograms, node->wal);
    archive_add_metrics(node->archive, node->metrics);
    rotation_add_metrics(node->rotation, node->metrics);
    placement_add_metrics(node->placement, node->metrics);
    snapshots_add_metrics(node->snapshots, node->metrics);
    if (node->peers != NULL)
        metrics_add(node->metrics, &peers_metrics, node->peers);
    limits_add_metrics(&node->limits, node->metrics);
    resident_add_metrics(node->resident, node->metrics);
    clock_guard_add_metrics(node->clock_guard, node->metrics);
    startup_add_metrics(node->startup, node->metrics);
    upstream_add_metrics(node->upstream, node->metrics);
}

/* ---- the node ---- */

/* Opens all components. The order matters: first the lock and the identity, then the cluster, the
 * log, and the shards, and clients last. So everything that a message or reply depends on is
 * durable before it is sent. */
static bool open_components(struct node *node, struct buf *error)
{
    uint64_t start_us = node->now.boot_us;
    if (!create_command_table(node, error) ||
        !directory_open(&node->directory, &node->options, error))
        return false;
    limits_init(&node->limits, node->config, &node->replicas, node->directory.disk_size);
    if (!node_import_if_alone(node, error))
        return false;
    if (!open_loop(node, error) || !node_open_peers(node, error) || !node_join_cluster(node, error))
        return false;
    slot_map_init(&node->slot_map, node->replicas.shard_count,
                  slot_rules_if_any(&node->directory.identity.slot_rules));
    ports_set_start_phase(node->ports, "is reading its log and opening its shards");
    open_health(node);
    if (!recover(node, start_us, error) || !directory_record_log(&node->directory, error))
        return false;
    node_divide_limits(node); /* Splits may have added shards since the first start. */
    if (shard_members(node_shard(node, 0))->count == 1 &&
        !shard_has_lost_rows(node_shard(node, 0)) &&
        !directory_check_single_node(&node->directory, error))
        return false;
    node->published = stable_array_new(SHARD_SET_MAX, sizeof(*node->published));
    open_membership(node);
    open_upgrade(node);
    /* Only turns use the workers. */
    open_workers(node);
    connect_health_to_components(node);
    open_snapshots(node);
    if (!open_exec(node, error))
        return false;
    open_cuts(node);
    open_clock_guard(node);
    open_archive(node); /* before the server, which passes the catalog entries to their handlers */
    if (!open_server(node, error))
        return false;
    node_open_forwarding(node);
    open_read_index(node);
    open_placement(node);
    open_saves(node);
    open_rotation(node);
    node_open_watchdog(node);
    node->resident = resident_new(node->exec, node->workers.freer, node->directory.values);
    if (!open_admin(node, start_us, error))
        return false;
    open_stopping(node);
    add_metrics(node);
    sqs_add_move_driver(node->exec);
    sqs_add_queue_sampler(node->exec, node->metrics);
    dynamo_add_jobs(node->exec);
    s3_add_job(node->exec);
    return true;
}

/* The links and http-port have read their certificates before the server began to watch the files,
 * which may have been renewed in between. */
static void load_early_certificates_again(struct node *node)
{
    struct buf ignored = {0}; /* If the files are being replaced now, the server reports it. */
    (void)load_certificates(node, &ignored);
    buf_free(&ignored);
}

/* Sets *rejoins if the files are set aside, so that another attempt can succeed. */
static bool try_open(struct node **out, const struct node_options *options, struct ports *ports,
                     bool *rejoins, struct buf *error)
{
    ASSERT(options->config->shards > 0 && options->read_clocks != NULL);
    struct node *node = mem_zero(sizeof(*node));
    node->options = *options;
    node->wake = (struct net_source){.fd = -1};
    node->config = options->config;
    node->log = options->log;
    node->ports = ports;
    node->replicas.shard_count = (uint32_t)options->config->shards;
    node->now = options->read_clocks(options->clock_context);
    if (!open_components(node, error)) {
        *rejoins = directory_prepare_rejoin(&node->directory, error);
        node_close_components(node); /* The ports continue to answer during the next attempt. */
        return false;
    }
    node_attach_ports(node);
    load_early_certificates_again(node);
    *out = node;
    return true;
}

bool node_open(struct node **out, const struct node_options *options, struct buf *error)
{
    bool rejoins = false;
    struct ports *ports = ports_open(options->config, options->log, options->has_sockets, error);
    *out = NULL;
    if (ports == NULL)
        return false;
    if (try_open(out, options, ports, &rejoins, error) ||
        (rejoins && try_open(out, options, ports, &rejoins, error)))
        return true;
    ports_close(ports);
    return false;
}

struct server *node_server(struct node *node)
{
    return node->server;
}

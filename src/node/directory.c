#include "node/directory.h"

#include "base/os/disk_null.h"
#include "base/os/filesystem.h"
#include "base/os/path.h"
#include "base/util/mem.h"
#include "base/util/prng.h"
#include "base/util/steps.h"
#include "data/keyspace/catalog.h"
#include "fsm/blob/kv_values.h"
#include "fsm/leveldb/kv_leveldb.h"
#include "fsm/memory/kv_temporary.h"
#include "node/address.h"
#include "node/descriptors.h"
#include "ops/bulkload/bulk_loader.h"
#include "ops/encryption/data_dir.h"
#include "ops/export/saves.h"
#include "ops/repair/quarantine.h"
#include "ops/repair/recover.h"
#include "ops/repair/restoring.h"
#include "raft/group/shard.h"
#include "raft/membership/cluster_list.h"
#include "raft/membership/version_plan.h"
#include "raft/wal/journal.h"

/* Creates the directory, unless it exists. */
static bool make_dir(struct disk *disk, const char *path, struct buf *error)
{
    enum disk_err err = disk_make_dir(disk, path);
    if (err == DISK_OK)
        return true;
    buf_printf(error, "%s: %s", path, disk_err_text(err));
    return false;
}

/* True if the directory has a file whose name begins with `prefix`. False if the directory does not
 * exist. */
static bool has_file_with_prefix(struct disk *disk, const char *dir, const char *prefix)
{
    struct buf names = {0};
    bool has = false;
    (void)disk->ops->list_dir(disk, dir, &names);
    for (const char *name = NULL; (name = path_next_name(&names, name)) != NULL;)
        has |= strncmp(name, prefix, strlen(prefix)) == 0;
    buf_free(&names);
    return has;
}

#define NEEDS_NUMBER "cluster: needs the directive node, the number of this node in the list"

/* Returns a random id. 0 is not an id, because it means "unknown". */
static uint64_t random_id(struct prng *prng)
{
    uint64_t number = prng_next(prng);
    return number != 0 ? number : 1;
}

/* Returns the number of the entry of the directive `cluster` that has the address of this node, or
 * 0 if there is no such entry. */
static uint64_t find_listed_number(const struct config *config)
{
    struct members listed;
    struct buf ignored = {0};
    bool is_list = cluster_list_parse(config->cluster, &listed, &ignored);
    buf_free(&ignored);
    return is_list ? address_find_own_number(config, &listed) : 0;
}

/* A restore and a recovery do not know the address of the node. A server stores its own. */
static bool is_made_by_tool(const struct identity *identity)
{
    return identity->members.count == 1 && identity->members.at[0].host[0] == 0;
}

/* Explains a wrong number if the directory has begun as a single node. */
static void append_single_node_advice(const struct identity *identity, struct buf *error)
{
    if (identity->members.count == 1)
        buf_printf(error,
                   ". If the directory was restored from a backup, start only node %llu with it: "
                   "the other nodes need empty directories, and receive the data from that node",
                   (unsigned long long)identity->node_id);
}

/* Checks that the configuration has the node number, the shards and the slots of the identity.
 * These are fixed at the first start, because row keys and other nodes depend on them. */
static bool identity_matches_config(const struct directory *directory, struct buf *error)
{
    ASSERT(directory->identity.node_id != 0);
    const struct config *config = directory->config;
    if (config->node != 0 && (uint64_t)config->node != directory->identity.node_id) {
        buf_printf(error, "%s has the data of node %llu, but the configuration says node %lld",
                   config->dir, (unsigned long long)directory->identity.node_id,
                   (long long)config->node);
        append_single_node_advice(&directory->identity, error);
        return false;
    }
    /* Machines that were first started without a list are all node 1, of different clusters. With
     * the same list, they would look like one cluster, and each would accept writes. */
    uint64_t listed = config->node == 0 ? find_listed_number(config) : 0;
    if (listed != 0 && listed != directory->identity.node_id) {
        buf_printf(
            error,
            "%s has the data of node %llu, but the directive cluster lists this address as "
            "node %llu: correct the list, or give up this data and start with an empty directory",
            config->dir, (unsigned long long)directory->identity.node_id,
            (unsigned long long)listed);
        append_single_node_advice(&directory->identity, error);
        return false;
    }
    /* Refuses a directory that a tool has made, unless the configuration shows which listed node
     * this is. Otherwise the restored directories of all machines would start as the same node. */
    if (config->node == 0 && listed == 0 && config->cluster[0] != 0 &&
        is_made_by_tool(&directory->identity)) {
        buf_append_string(error, NEEDS_NUMBER);
        return false;
    }
    if (directory->identity.cluster_id == 0)
        return true;
    if (directory->identity.shards == (uint64_t)config->shards)
        return slot_setting_accepts(&directory->slot_setting, &directory->identity.slot_rules,
                                    error);
    buf_printf(error,
               "%s has %llu shards, but the configuration says shards %lld: the number cannot "
               "change after "
               "the first start",
               config->dir, (unsigned long long)directory->identity.shards,
               (long long)config->shards);
    return false;
}

bool directory_check_single_node(const struct directory *directory, struct buf *error)
{
    const struct config *config = directory->config;
    if (config->join[0] == 0 || config->cluster[0] != 0 || config->node_max_file[0] != 0 ||
        directory->identity.members.count != 1 || is_made_by_tool(&directory->identity))
        return true;
    buf_printf(error,
               "join: %s has a cluster of its own. To join, give up its data and start with an "
               "empty directory; to continue alone, remove the directive",
               config->dir);
    return false;
}

/* Chooses the number of this node at the first start. The directive `cluster` must list it, unless
 * it is empty or the node joins. */
static bool choose_node_number(const struct config *config, uint64_t *number, struct buf *error)
{
    struct members listed;
    if (!cluster_list_parse(config->cluster, &listed, error))
        return false;
    *number = (uint64_t)config->node;
    if (config->join[0] != 0 && *number == 0)
        buf_append_string(error,
                          "join: needs the directive node, with a number that no other node has");
    if (config->join[0] != 0)
        return *number != 0;
    if (*number == 0)
        *number = listed.count == 0 ? SHARD_NODE_ID : address_find_own_number(config, &listed);
    if (listed.count == 0 || members_find(&listed, *number) != NULL)
        return true;
    if (config->node == 0)
        buf_append_string(error, NEEDS_NUMBER);
    else
        buf_printf(error, "cluster: does not list node %lld, which is this node",
                   (long long)config->node);
    return false;
}

/* Draws the identity of a new node. Without the directives `cluster` and `join`, the node
 * immediately forms a cluster of its own. Otherwise the cluster id is 0 until the cluster is
 * formed. */
static bool draw_identity(struct directory *directory, struct prng *prng, uint64_t hash_secret,
                          struct buf *error)
{
    const struct config *config = directory->config;
    bool is_alone = config->cluster[0] == 0 && config->join[0] == 0 && !directory->has_quarantine;
    uint64_t number;
    if (!choose_node_number(config, &number, error))
        return false;
    uint16_t version =
        is_alone ? version_plan_allowed((uint16_t)config->cluster_version_max) : VERSION_OLDEST;
    directory->identity = (struct identity){
        .version = {version, version},
        .store_id = random_id(prng),
        .cluster_id = is_alone ? random_id(prng) : 0,
        .seed = random_id(prng) ^ hash_secret,
        .node_id = number,
        .shards = (uint64_t)config->shards,
        .slot_rules = directory->slot_setting.rules,
    };
    if (is_alone) {
        directory->identity.members.count = 1;
        address_describe_node(config, &directory->identity, &directory->identity.members.at[0]);
    }
    return true;
}

/* Creates the identity at the first start. A node whose files were set aside stays in its cluster,
 * but is a new member: it has another store id, no log and no member list (L4). */
static bool create_identity(struct directory *directory, const struct identity *former,
                            const struct node_options *options, struct buf *error)
{
    const struct config *config = directory->config;
    struct prng prng = prng_init(options->seed);
    if (former->cluster_id != 0)
        directory->identity = (struct identity){.version = former->version,
                                                .store_id = random_id(&prng),
                                                .cluster_id = former->cluster_id,
                                                .seed = former->seed,
                                                .node_id = former->node_id,
                                                .shards = former->shards,
                                                .slot_rules = former->slot_rules};
    else if (!draw_identity(directory, &prng, options->hash_secret, error))
        return false;
    return identity_matches_config(directory, error) &&
           DURABLE_STEP(identity_written, identity_write(directory->disk, config->dir,
                                                         &directory->identity, error)) ==
               IDENTITY_OK;
}

/* Syncs quoin.id, which a killed process may have replaced only in the page cache. The file must be
 * durable before this node reports its cluster to others. */
static bool sync_identity(struct directory *directory, struct buf *error)
{
    ASSERT(directory->identity.node_id != 0);
    const char *dir = directory->config->dir;
    enum disk_err err =
        DURABLE_STEP(found_identity_synced, directory->disk->ops->sync_dir(directory->disk, dir));
    if (err != DISK_OK)
        buf_printf(error, "%s: cannot sync the directory: %s", dir, disk_err_text(err));
    return err == DISK_OK;
}

/* Fails if the directory has data, because a new identity beside old data would mix two nodes. */
static bool check_is_empty(struct directory *directory, struct buf *error)
{
    const char *dir = directory->config->dir;
    if (has_file_with_prefix(directory->disk, dir, "chain-0000")) {
        buf_printf(error, "%s is a backup. Make a data directory from it by quoin-admin restore",
                   dir);
        return false;
    }
    if (!has_file_with_prefix(directory->disk, dir, "wal") &&
        !has_file_with_prefix(directory->disk, dir, JOURNAL_NAME) &&
        !has_file_with_prefix(directory->disk, dir, "shard-"))
        return true;
    buf_printf(error,
               "%s/quoin.id is missing, but the directory contains data. Restore the file, "
               "or give up this data and start with an empty directory",
               dir);
    directory->has_lost_promises = true;
    return false;
}

/* Reads quoin.id, or creates it at the first start. If the file is damaged, the start fails,
 * because no other file says to which node and cluster the data belongs. */
static bool open_identity(struct directory *directory, const struct node_options *options,
                          struct buf *error)
{
    struct identity former;
    if (!quarantine_find(directory->disk, directory->config->dir, &directory->has_quarantine,
                         &former, error))
        return false;
    switch (identity_read(directory->disk, directory->config->dir, &directory->identity, error)) {
    case IDENTITY_OK:
        return identity_matches_config(directory, error) && sync_identity(directory, error);
    case IDENTITY_ABSENT:
        return check_is_empty(directory, error) &&
               create_identity(directory, &former, options, error);
    case IDENTITY_DAMAGED:
        directory->identity = (struct identity){0};
        directory->has_lost_promises = true;
        return false;
    case IDENTITY_OTHER_VERSION:
    case IDENTITY_DISK:
        return false;
    }
    UNREACHABLE();
}

static bool discard_incomplete_build(struct directory *directory, struct buf *error)
{
    const char *dir = directory->config->dir;
    bool was_incomplete = false;
    if (!bulk_loader_discard_incomplete(directory->data_disk, dir, &was_incomplete, error))
        return false;
    if (was_incomplete)
        log_write(directory->log, LOG_LEVEL_WARNING,
                  "%s: an import or restore was interrupted. Its incomplete data was deleted", dir);
    return true;
}

/* Completes or refuses what ops/repair/ has begun in an earlier process. */
static bool finish_repairs(struct directory *directory, struct buf *error)
{
    const char *dir = directory->config->dir;
    return restoring_check_is_finished(directory->disk, dir, error) &&
           recover_check_is_finished(directory->disk, dir, error) &&
           quarantine_finish(directory->disk, dir, error);
}

/* True if other nodes may have the data. The log cannot be used to find this out. */
static bool may_have_other_members(const struct directory *directory)
{
    const struct identity *identity = &directory->identity;
    struct members listed;
    struct buf ignored = {0};
    bool lists_others =
        cluster_list_parse(directory->config->cluster, &listed, &ignored) && listed.count > 1;
    buf_free(&ignored);
    return directory->config->cluster_secret[0] != 0 &&
           (lists_others || (identity->cluster_id != 0 && identity->members.count != 1));
}

bool directory_prepare_rejoin(struct directory *directory, struct buf *error)
{
    if (!directory->has_lost_promises || !may_have_other_members(directory))
        return false;
    const char *dir = directory->config->dir;
    int size = (int)error->size;
    buf_append_string(error, "; ");
    if (!quarantine_begin(directory->disk, dir, error))
        return false;
    log_write(directory->log, LOG_LEVEL_WARNING, "Start: the data directory is damaged: %.*s", size,
              (const char *)error->data);
    log_write(directory->log, LOG_LEVEL_WARNING,
              "Start: moving the files to %s/" QUARANTINE_DIR ", and rejoining the cluster as a "
              "learner. Delete these files when this node is a voter again",
              dir);
    buf_clear(error);
    return true;
}

static void open_databases(struct directory *directory, uint64_t seed)
{
    const struct config *config = directory->config;
    const struct kv_values_options options = {.seed = seed,
                                              .files_max = node_blob_files_max(),
                                              .database_count = (uint32_t)config->shards};
    directory->leveldb = kv_leveldb_new(directory->disk, config->block_cache_size);
    directory->kv = directory->values =
        kv_values_new(directory->disk, directory->leveldb, &options);
}

/* Files of another mode would not be read, and would return with that mode. */
static bool check_mode(const struct node_options *options, bool has_files, struct buf *error)
{
    const char *dir = options->config->dir;
    bool is_volatile = options->config->memory_only;
    if (is_volatile && options->config->aws_port != 0) {
        buf_append_string(error, "memory-only: queues, tables and buckets promise durability; "
                                 "remove the directive aws-port");
        return false;
    }
    if (is_volatile && has_file_with_prefix(options->disk, dir, "shard-0000")) {
        buf_printf(error,
                   "memory-only: %s has data of a server without this directive. This data would "
                   "not be read; use another directory or remove the data",
                   dir);
        return false;
    }
    if ((is_volatile && has_files) || !has_file_with_prefix(options->disk, dir, JOURNAL_NAME))
        return true;
    buf_printf(error,
               "%s belongs to a memory-only cluster: set memory-only yes and cluster-secret, or "
               "use another directory",
               dir);
    return false;
}

static bool open_journal(struct directory *directory, uint64_t epoch, struct buf *error)
{
    struct journal_options options = {
        .disk = directory->disk,
        .dir = directory->config->dir,
        .store_id = directory->identity.store_id,
        .group_count = (uint32_t)directory->config->shards,
        .was_begun = directory->identity.has_log != 0,
        .is_lasting = catalog_row_is_lasting,
    };
    enum wal_err err = journal_open(&directory->journal, &options, error);
    directory->has_lost_promises = err == WAL_GONE || err == WAL_DAMAGED;
    directory->is_epoch_new = err == WAL_OK && epoch > journal_epoch(directory->journal);
    if (directory->is_epoch_new)
        journal_set_epoch(directory->journal, epoch);
    return err == WAL_OK;
}

struct master_key_source directory_key_source(const struct config *config)
{
    return (struct master_key_source){config->encryption_key_file, config->encryption_key_command};
}

/* This also runs without a key, because encrypted files must not be taken for damaged ones. */
static bool open_encryption(struct directory *directory, const struct node_options *options,
                            struct buf *error)
{
    const struct config *config = options->config;
    struct master_key_source source = directory_key_source(config);
    struct master_keys loaded;
    struct data_dir_options opening = {
        .disk = options->disk,
        .dir = config->dir,
        .masters = options->master_keys,
        .may_change = true,
        .now_s = options->read_clocks(options->clock_context).wall_us / 1000000,
    };
    if (config->save.count > 0 && !config->memory_only && saves_refusal(config) != NULL) {
        buf_printf(error, "save: %s. Otherwise set save \"\"", saves_refusal(config));
        return false;
    }
    bool is_ok = true;
    if (opening.masters == NULL && config_encrypts(config)) {
        opening.masters = &loaded;
        is_ok = master_key_source_check_outside(source, config->dir, error) &&
                master_keys_load(source, &loaded, error);
    }
    is_ok = is_ok && data_dir_open(&directory->encrypted, &opening, error);
    crypto_erase(&loaded, sizeof(loaded));
    if (directory->encrypted != NULL)
        directory->real_disk = directory->encrypted->disk;
    return is_ok;
}

/* Takes the lock first, because two processes that use the same directory would destroy its
 * data. */
bool directory_open(struct directory *directory, const struct node_options *options,
                    struct buf *error)
{
    const struct config *config = options->config;
    bool has_files = !config->memory_only || config->cluster_secret[0] != 0;
    bool has_dir = has_files || config_encrypts(config);
    bool has_lock = options->has_lock && has_dir;
    *directory = (struct directory){
        .config = config,
        .log = options->log,
        .real_disk = options->disk,
        .data_disk = config->memory_only ? disk_null_new() : NULL,
        .kv = config->memory_only ? kv_temporary_new() : options->kv,
    };
    if (!check_mode(options, has_files, error) ||
        !slot_setting_parse((const char *const *)config->key_groups.items, config->key_groups.count,
                            config->cluster_enabled, &directory->slot_setting, error) ||
        !make_dir(has_dir ? options->disk : directory->data_disk, config->dir, error))
        return false;
    if (has_lock &&
        DURABLE_STEP(lock_taken, lock_acquire(config->dir, &directory->lock, error)) != LOCK_OK)
        return false;
    if (has_dir && !options->is_decrypted && !open_encryption(directory, options, error))
        return false;
    if (!config->memory_only)
        directory->data_disk = directory->real_disk;
    directory->disk = has_files ? directory->real_disk : directory->data_disk;
    if (!finish_repairs(directory, error))
        return false;
    directory->disk_size =
        has_lock && !config->memory_only ? filesystem_size_bytes(config->dir) : 0;
    if (!discard_incomplete_build(directory, error) || !open_identity(directory, options, error))
        return false;
    directory->wal_dir = path_new(config->dir, "wal");
    if (directory->kv == NULL)
        open_databases(directory, options->seed ^ options->hash_secret);
    else if (options->blob_files != NULL && !config->memory_only)
        directory->kv = directory->values =
            kv_values_new(directory->disk, options->kv, options->blob_files);
    return !config->memory_only || open_journal(directory, options->epoch, error);
}

void directory_close(struct directory *directory)
{
    mem_free(directory->wal_dir);
    kv_values_free(directory->values);
    kv_leveldb_free(directory->leveldb);
    if (directory->config != NULL && directory->config->memory_only) {
        kv_temporary_free(directory->kv);
        disk_null_free(directory->data_disk);
        journal_free(directory->journal);
    }
    encrypted_dir_close(directory->encrypted);
    lock_release(directory->lock);
}

/* ---- the log ---- */

bool directory_has_log(struct directory *directory)
{
    return directory->identity.has_log ||
           has_file_with_prefix(directory->disk, directory->config->dir, "shard-");
}

bool directory_record_log(struct directory *directory, struct buf *error)
{
    if (directory->identity.has_log)
        return true;
    directory->identity.has_log = 1;
    return DURABLE_STEP(log_creation_recorded,
                        identity_write(directory->disk, directory->config->dir,
                                       &directory->identity, error)) == IDENTITY_OK;
}

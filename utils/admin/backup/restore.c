/* quoin-admin restore: folds a chain up to a time, and builds a data directory from the result. The
 * old data of the directory are not touched until the backup has been read without an error. */
#include "ops/backup/restore.h"

#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "../json.h"
#include "../keys.h"
#include "base/util/mem.h"
#include "ops/backup/fold.h"
#include "ops/backup/reader.h"
#include "commands.h"
#include "prune.h"
#include "base/encryption/encrypted_disk.h"
#include "base/os/clock.h"
#include "base/os/disk_read_only.h"
#include "base/os/lock.h"
#include "base/os/path.h"
#include "base/os/random.h"
#include "data/registry/services.h"
#include "data/value/keyspaces.h"
#include "ops/encryption/data_dir.h"
#include "ops/repair/files.h"
#include "ops/repair/note.h"
#include "ops/repair/quarantine.h"
#include "ops/repair/recover.h"
#include "ops/repair/restoring.h"
#include "raft/membership/slot_setting.h"
#include "raft/membership/cluster_list.h"
#include "base/codec/fields.h"
#include "base/codec/redis_version.h"
#include "ops/placement/planner.h"
#include "restore_id.h"
#include "times.h"

/* Each restore makes a cluster of its own. If the number could be chosen, the restores on three
 * machines would start with the same list, and would all accept writes. With a fixed number, the
 * start of the other nodes refuses the directory (node/directory.c). */
enum { RESTORED_NODE = 1 };

struct restoration {
    struct tool *tool;
    const char *dir;
    const char *cluster_text, *id_text; /* of --cluster and --id; NULL: not given */
    struct buf *drawn_id;               /* not NULL: the work ends when the id is appended here */
    struct dest dest;
    struct backup_manifest manifest;
    const struct backup_chain *chain; /* the newest one that covers the time */
    uint64_t time_us, shard_count;
    struct slot_rules slot_rules;
    struct members cluster; /* of --cluster; count 0: the result is a single node */
    uint64_t node;
    struct restore_id id;
    struct shard_set omitted; /* the shards of the backup whose keys are not folded */
    struct lock *lock;
    bool has_old_data;
    struct master_keys *node_keys;   /* NULL: the result is plain */
    struct disk *fold_disk;          /* encrypts the sort files of the fold; NULL without keys */
    struct encrypted_dir *encrypted; /* NULL without keys, and until the old data are moved */
    struct backup_fold *fold;
    struct bulk_loader *loader;
    struct buf error;
};

/* ---- the options and the directory ---- */

static enum tool_exit refuse(struct restoration *work, const char *text)
{
    buf_append_string(&work->error, text);
    return TOOL_UNABLE;
}

static enum tool_exit check_keeps_encryption(struct restoration *work)
{
    if (work->dest.master_keys == NULL || work->node_keys != NULL ||
        tool_option(work->tool, "--allow-plain") != NULL)
        return TOOL_OK;
    return refuse(work,
                  "the backup is encrypted, but the directory would be plain: give the master "
                  "key of the node by --encryption-key-file or --encryption-key-command, or "
                  "add --allow-plain");
}

static enum tool_exit choose_cluster(struct restoration *work)
{
    const char *list = work->cluster_text, *id = work->id_text;
    if ((list == NULL) != (work->node == 0) || (list == NULL && id != NULL))
        return refuse(work, "--cluster and --node need each other, and --id needs both");
    if (list == NULL) {
        work->node = RESTORED_NODE;
        return TOOL_OK;
    }
    if (!cluster_list_parse(list, &work->cluster, &work->error))
        return TOOL_UNABLE;
    if (work->cluster.count < BULK_LAYOUT_REPLICAS)
        return refuse(work, "--cluster needs at least three nodes");
    if (members_find(&work->cluster, work->node) == NULL)
        return refuse(work, "--cluster does not list the number of --node");
    if (id == NULL && work->node != work->cluster.at[0].node)
        return refuse(work, "--id is missing: begin with the lowest node, whose restore prints it");
    if (id != NULL && !restore_id_parse(id, &work->id))
        return refuse(work, "--id must have the 80 digits that the first restore has printed");
    return TOOL_OK;
}

static enum tool_exit choose_time(struct restoration *work)
{
    const struct backup_manifest *manifest = &work->manifest;
    const char *text = tool_option(work->tool, "--time");
    char time[TOOL_TIME_SIZE], first[TOOL_TIME_SIZE], last[TOOL_TIME_SIZE];
    uint64_t last_us = manifest->chains[manifest->chain_count - 1].until_us;
    work->time_us = work->id_text != NULL ? work->id.time_us : last_us;
    if (text != NULL && !parse_time(text, &work->time_us)) {
        buf_printf(&work->error,
                   "--time: '%s' is neither a time with a zone, like 2025-11-12T10:20:30.5Z or "
                   "2025-11-12T11:20:30+01:00, nor seconds since 1970",
                   text);
        return TOOL_UNABLE;
    }
    work->chain = backup_manifest_find_chain(manifest, work->time_us, NULL);
    if (work->chain != NULL)
        return TOOL_OK;
    if (work->id_text != NULL)
        buf_append_string(&work->error, "--id does not fit: ");
    buf_printf(&work->error,
               "the backup does not cover %s; it begins at %s and ends at %s, and "
               "quoin-admin verify lists the periods in between",
               tool_format_time(work->time_us, time),
               tool_format_time(manifest->chains[0].from_us, first),
               tool_format_time(last_us, last));
    return TOOL_PROBLEM;
}

static enum tool_exit choose_slot_rules(struct restoration *work)
{
    const char *groups = tool_option(work->tool, "--key-group");
    size_t count = groups != NULL && strcmp(groups, "default") != 0;
    struct slot_setting setting = {.rules = work->chain->slot_rules};
    if (groups != NULL && !slot_setting_parse(&groups, count, false, &setting, &work->error))
        return TOOL_UNABLE;
    uint64_t least = work->cluster.count * (uint64_t)PLANNER_SHARDS_PER_NODE;
    if (work->shard_count == 0)
        work->shard_count = work->chain->shard_count > least ? work->chain->shard_count : least;
    work->slot_rules = setting.rules;
    return TOOL_OK;
}

static uint64_t compute_checksum(const struct restoration *work)
{
    struct buf inputs = {0};
    buf_append_string(&inputs, QUOIN_VERSION);
    members_append(&inputs, &work->cluster);
    put_u64(&inputs, work->time_us);
    put_u64(&inputs, work->shard_count);
    put_u64(&inputs, work->manifest.cluster_version);
    put_u64(&inputs, work->chain->cluster_id);
    put_u64(&inputs, work->chain->shard_count);
    buf_append(&inputs, bytes_of(&work->slot_rules, sizeof(work->slot_rules)));
    uint64_t checksum = restore_id_checksum(&work->id, buf_bytes(&inputs));
    buf_free(&inputs);
    return checksum;
}

/* A wrong clock may have taken the time of the old log ahead, where it had to stay (L10). The log
 * of the new cluster begins in the present at the latest. */
static enum tool_exit choose_id(struct restoration *work)
{
    char text[RESTORE_ID_TEXT_SIZE];
    if (work->id_text != NULL && work->id.checksum != compute_checksum(work))
        return refuse(work, "--id does not fit: check its digits, and use the backup, the options "
                            "and the release of the first restore");
    if (work->id_text != NULL)
        return TOOL_OK;
    uint64_t now_us = clock_wall_us();
    random_fill(&work->id, sizeof(work->id));
    work->id.time_us = work->time_us;
    work->id.start_us = work->time_us < now_us ? work->time_us : now_us;
    work->id.checksum = compute_checksum(work);
    if (work->drawn_id != NULL)
        buf_append_string(work->drawn_id, restore_id_format(&work->id, text));
    else if (work->cluster.count > 0)
        tool_note(work->tool, "the other nodes can begin now, with --id %s",
                  restore_id_format(&work->id, text));
    return TOOL_OK;
}

static enum tool_exit report_disk_error(struct restoration *work, const char *path)
{
    buf_printf(&work->error, "%s: %s", path, strerror(errno));
    return TOOL_UNABLE;
}

/* Resolves symbolic links in the path, or in its parent if the path does not exist yet. Returns
 * NULL if neither exists. The caller frees the result with free. */
static char *resolve_existing_part(const char *path)
{
    char *resolved = realpath(path, NULL);
    if (resolved != NULL)
        return resolved;
    char *copy = path_new(path, ""); /* dirname changes its argument, and ignores the last slash */
    resolved = realpath(dirname(copy), NULL);
    mem_free(copy);
    return resolved;
}

/* A server in the backup would hold its LOCK, and be copied or deleted together with the backup. */
static enum tool_exit check_is_outside_of_backup(struct restoration *work)
{
    if (strstr(work->dir, "://") != NULL) {
        buf_append_string(&work->error, "--dir must be the new data directory on this machine");
        return TOOL_UNABLE;
    }
    const char *dest = work->tool->operand;
    char *outer = realpath(dest, NULL), *inner = resolve_existing_part(work->dir);
    size_t size = outer == NULL ? 0 : strlen(outer);
    bool is_inside = outer != NULL && inner != NULL && strncmp(inner, outer, size) == 0 &&
                     (inner[size] == 0 || inner[size] == '/');
    free(outer);
    free(inner);
    if (access(work->dir, R_OK | X_OK) == 0 &&
        prune_finds_chains(backup_storage_of_disk(disk_real()), work->dir)) {
        is_inside = true;
        dest = work->dir;
    }
    if (!is_inside)
        return TOOL_OK;
    buf_printf(&work->error, "--dir: %s is inside the backup %s; choose another directory",
               work->dir, dest);
    return TOOL_UNABLE;
}

static enum disk_err find_old_data(struct restoration *work)
{
    static const char *const data[] = {IDENTITY_FILE, RECOVER_IDENTITY_FILE, "wal",
                                       QUARANTINE_DIR ".tmp"};
    struct buf names = {0};
    enum disk_err err = disk_real()->ops->list_dir(disk_real(), work->dir, &names);
    for (const char *name = NULL; (name = path_next_name(&names, name)) != NULL;)
        for (size_t i = 0; i < COUNT_OF(data); i++)
            work->has_old_data |=
                strcmp(name, data[i]) == 0 || strncmp(name, "shard-", strlen("shard-")) == 0;
    buf_free(&names);
    return err;
}

static enum tool_exit mark_unfinished(struct restoration *work)
{
    char *path = path_new(work->dir, RESTORING_FILE);
    struct bytes text = BYTES_LITERAL("quoin-admin restore has not finished. Run it again.\n");
    enum disk_err err = disk_replace_file(disk_real(), work->dir, path, text);
    bool is_ok = repair_check(err, path, &work->error);
    mem_free(path);
    return is_ok ? TOOL_OK : TOOL_UNABLE;
}

static enum tool_exit mark_finished(struct restoration *work)
{
    struct disk *disk = disk_real();
    char *path = path_new(work->dir, RESTORING_FILE);
    char time[TOOL_TIME_SIZE];
    const char *words[] = {"restore", work->tool->operand, tool_format_time(work->time_us, time),
                           NULL};
    bool is_ok = repair_note_write(disk, work->dir, clock_wall_us(), words, &work->error) &&
                 repair_check(disk->ops->remove(disk, path), path, &work->error) &&
                 repair_sync_dir(disk, work->dir, &work->error);
    mem_free(path);
    return is_ok ? TOOL_OK : TOOL_UNABLE;
}

static struct bulk_loader_options describe_build(const struct restoration *work)
{
    struct disk *disk = work->encrypted != NULL ? work->encrypted->disk : disk_real();
    return (struct bulk_loader_options){.disk = disk,
                                        .dir = work->dir,
                                        .shards = (uint32_t)work->shard_count,
                                        .slot_rules = work->slot_rules,
                                        .version = work->manifest.cluster_version,
                                        .former_cluster_id = work->chain->cluster_id,
                                        .seed = work->id.seed,
                                        .hash_secret = work->id.hash_secret,
                                        .self = {.node = work->node},
                                        .cluster = work->cluster.count > 0 ? &work->cluster : NULL,
                                        .stamp_us = work->id.start_us,
                                        .context = work->tool};
}

/* The new directory would be the same member, but lack its votes and acknowledged writes (L4). */
static bool is_restored_already(const struct restoration *work)
{
    struct bulk_loader_options options = describe_build(work);
    struct identity old;
    struct buf ignored = {0};
    bool is_same = identity_read(disk_real(), work->dir, &old, &ignored) == IDENTITY_OK &&
                   old.store_id == bulk_loader_draw_identity(&options).store_id &&
                   restoring_check_is_finished(disk_real(), work->dir, &ignored);
    buf_free(&ignored);
    return is_same;
}

/* The old data are kept, and share the keyring of the directory with the new data. */
static bool check_old_keyring(struct restoration *work)
{
    struct data_dir_options options = {
        .disk = disk_read_only(), .dir = work->dir, .masters = work->node_keys, .is_tool = true};
    struct encrypted_dir *old;
    bool is_open = data_dir_open(&old, &options, &work->error);
    encrypted_dir_close(old);
    if (!is_open)
        buf_append_string(&work->error,
                          ". To restore without the former keys, choose an empty directory");
    return is_open;
}

/* Old data remain usable until the backup was read, so their directory is marked later. */
static enum tool_exit open_directory(struct restoration *work)
{
    bool was_incomplete;
    if (disk_make_dir(disk_real(), work->dir) != DISK_OK)
        return report_disk_error(work, work->dir);
    enum lock_err err = lock_acquire(work->dir, &work->lock, &work->error);
    if (err == LOCK_HELD)
        buf_append_string(&work->error, "; a server or another quoin-admin uses the directory: "
                                        "stop that process first, or choose another --dir");
    if (err != LOCK_OK || !check_old_keyring(work) ||
        !bulk_loader_discard_incomplete(disk_real(), work->dir, &was_incomplete, &work->error))
        return TOOL_UNABLE;
    if (find_old_data(work) != DISK_OK)
        return report_disk_error(work, work->dir);
    if (!work->has_old_data)
        return mark_unfinished(work);
    if (is_restored_already(work))
        return refuse(work, "this node was already restored with this id, and a second restore "
                            "would lose its acknowledged writes. Start it as it is, or with an "
                            "empty directory; or restore all nodes with a new id");
    if (tool_option(work->tool, "--force") != NULL)
        return TOOL_OK;
    buf_printf(&work->error, "%s has data; with --force, they are moved to a subdirectory",
               work->dir);
    return TOOL_NEEDS_FORCE;
}

/* Gives DIR/damaged another name, if it exists. */
static bool rename_quarantine(struct restoration *work)
{
    char name[64];
    bool exists;
    if (!repair_find_name(disk_real(), work->dir, QUARANTINE_DIR, &exists, &work->error))
        return false;
    if (!exists)
        return true;
    (void)snprintf(name, sizeof(name), "replaced-%" PRIu64, clock_wall_us());
    if (!repair_rename(disk_real(), work->dir, QUARANTINE_DIR, work->dir, name, &work->error))
        return false;
    tool_note(work->tool, "old data are now in %s/%s", work->dir, name);
    return repair_sync_dir(disk_real(), work->dir, &work->error);
}

/* The old data may have writes that the backup lacks, so they are kept. The quarantine ensures that
 * no server starts with a part of them after an interruption. */
static enum tool_exit move_old_data(struct restoration *work)
{
    struct disk *disk = disk_real();
    const char *dir = work->dir;
    if (!work->has_old_data)
        return TOOL_OK;
    if (mark_unfinished(work) != TOOL_OK)
        return TOOL_UNABLE;
    bool is_moved = rename_quarantine(work) && quarantine_begin(disk, dir, &work->error) &&
                    quarantine_finish(disk, dir, &work->error) && rename_quarantine(work);
    return is_moved ? TOOL_OK : TOOL_UNABLE;
}

/* ---- encryption ---- */

/* A keyring would make old plain data depend on the key before the backup has been read. So the
 * sort files, which only this process reads, get a data key that is never stored. */
static enum tool_exit encrypt_sort_files(struct restoration *work)
{
    if (work->node_keys == NULL)
        return TOOL_OK;
    struct layout layout = data_dir_layout(work->dir);
    struct keyring ring;
    keyring_init(&ring, KEYRING_PLAIN_NONE, 0);
    work->fold_disk = encrypted_disk_new(disk_real(), &layout, &ring);
    crypto_erase(&ring, sizeof(ring));
    return TOOL_OK;
}

static enum tool_exit encrypt_directory(struct restoration *work)
{
    if (work->node_keys == NULL)
        return TOOL_OK;
    struct data_dir_options options = {.disk = disk_real(),
                                       .dir = work->dir,
                                       .masters = work->node_keys,
                                       .is_tool = true,
                                       .may_change = true,
                                       .now_s = clock_wall_us() / 1000000};
    if (!data_dir_open(&work->encrypted, &options, &work->error))
        return TOOL_UNABLE;
    if (work->encrypted->ring.plain != KEYRING_PLAIN_NONE)
        tool_note(work->tool, "old files in %s are plain until the server has encrypted them",
                  work->dir);
    return TOOL_OK;
}

/* ---- the fold ---- */

static bool add_sections(struct restoration *work, struct backup_reader *reader)
{
    struct backup_section section;
    while (backup_reader_next_section(reader, &section))
        if (section.stamp_us <= work->time_us && !backup_fold_add(work->fold, &section))
            return false;
    return true;
}

/* Reads only the files that the time needs, so damage in later files does not matter. */
static enum tool_exit fold_chain(struct restoration *work, const struct backup_chain *chain)
{
    struct backup_reader reader;
    struct sorter_options options = {
        .disk = work->fold_disk != NULL ? work->fold_disk : disk_real(), .dir = work->dir};
    enum backup_err err = BACKUP_OK;
    bool is_folded = true;
    char until[TOOL_TIME_SIZE];
    backup_fold_free(work->fold);
    work->fold = backup_fold_new(&options, (uint32_t)work->chain->shard_count);
    backup_fold_omit_keys(work->fold, &work->omitted);
    backup_reader_init(&reader, work->dest.storage, work->dest.dir, work->manifest.keys, chain);
    while (err == BACKUP_OK && is_folded && backup_reader_has_file(&reader) &&
           reader.until_us < work->time_us) {
        err = backup_reader_read_file(&reader, &work->error);
        is_folded = add_sections(work, &reader);
        tool_progress(work->tool, "reading the backup", reader.size, chain->size);
    }
    backup_reader_fini(&reader);
    if (err != BACKUP_OK && reader.until_us != 0)
        buf_printf(&work->error, "; the files before it allow --time %s",
                   tool_format_time(reader.until_us, until));
    if (err != BACKUP_OK || (is_folded && backup_fold_finish(work->fold)))
        return exit_code_of(err);
    buf_append_string(&work->error, backup_fold_error(work->fold));
    return TOOL_UNABLE;
}

/* The end of a chain is usually the beginning of the next one, so two chains may cover the time. */
static enum tool_exit fold(struct restoration *work)
{
    const struct backup_chain *chain = NULL;
    enum tool_exit code = TOOL_PROBLEM;
    while (code == TOOL_PROBLEM &&
           (chain = backup_manifest_find_chain(&work->manifest, work->time_us, chain)) != NULL &&
           chain->cluster_id == work->chain->cluster_id &&
           chain->shard_count == work->chain->shard_count) {
        if (work->error.size > 0)
            tool_note(work->tool, "%.*s; using an older base", (int)work->error.size,
                      (const char *)work->error.data);
        buf_clear(&work->error);
        code = fold_chain(work, chain);
    }
    return code;
}

static struct backup_restore describe_copy(const struct restoration *work)
{
    return (struct backup_restore){
        .sources = backup_fold_sources(work->fold),
        .shard_count = (uint32_t)work->chain->shard_count,
        .time_us = work->id.start_us,
        .changes_slots =
            memcmp(&work->slot_rules, &work->chain->slot_rules, sizeof(work->slot_rules)) != 0,
        .omitted = work->omitted,
        .context = work->tool};
}

/* Only the rows say which slots the old shards had. So a first fold without keys finds them. */
static enum tool_exit omit_foreign_shards(struct restoration *work)
{
    if (work->cluster.count <= BULK_LAYOUT_REPLICAS || work->chain->shard_count == 1)
        return TOOL_OK;
    for (uint32_t shard = 0; shard < work->chain->shard_count; shard++)
        shard_set_add(&work->omitted, shard);
    enum tool_exit code = fold(work);
    if (code != TOOL_OK)
        return code;
    struct backup_restore copy = describe_copy(work);
    work->omitted = backup_restore_find_foreign_shards(
        &copy, (struct bulk_layout){&work->cluster, (uint32_t)work->shard_count, work->node});
    return TOOL_OK;
}

static enum tool_exit check_import(struct restoration *work)
{
    char time[TOOL_TIME_SIZE];
    if (!backup_restore_finds_incomplete_import(backup_fold_sources(work->fold),
                                                (uint32_t)work->chain->shard_count))
        return TOOL_OK;
    buf_printf(&work->error, "at %s, an import from Redis was incomplete; choose another --time",
               tool_format_time(work->time_us, time));
    return TOOL_PROBLEM;
}

/* ---- the build ---- */

static void report_copying(void *context, uint64_t done_size)
{
    tool_progress(context, "sorting the keys", done_size, 0);
}

static bool report_writing(void *context, uint64_t done_size, uint64_t total_size)
{
    tool_progress(context, "writing the shards", done_size, total_size);
    return true;
}

static enum tool_exit build(struct restoration *work)
{
    struct bulk_loader_options options = describe_build(work);
    options.report_progress = report_writing;
    struct backup_restore copy = describe_copy(work);
    copy.loader = work->loader = bulk_loader_new(&options);
    copy.report_progress = report_copying;
    if (!backup_restore_copy(&copy, &work->error))
        return bulk_loader_error(work->loader) == NULL && backup_fold_error(work->fold) == NULL
                   ? TOOL_PROBLEM
                   : TOOL_UNABLE;
    backup_fold_free(work->fold); /* frees its disk space for the shards */
    work->fold = NULL;
    if (bulk_loader_finish(work->loader))
        return TOOL_OK;
    buf_append_string(&work->error, bulk_loader_error(work->loader));
    return TOOL_UNABLE;
}

/* Prints a line such as "3 keys, 20 objects", without the counts that are 0, or else "0 keys". */
static void print_counts(const struct bulk_loader *loader)
{
    struct buf text = {0};
    if (bulk_loader_key_count(loader) > 0)
        buf_printf(&text, "%" PRIu64 " keys", bulk_loader_key_count(loader));
    for (int keyspace = KEYSPACE_TOKENS + 1; keyspace < KEYSPACE_MAX; keyspace++) {
        uint64_t count = bulk_loader_unit_count(loader, keyspace);
        if (count > 0)
            buf_printf(&text, "%s%" PRIu64 " %s", text.size > 0 ? ", " : "", count,
                       service_unit_name(keyspace));
    }
    if (text.size == 0)
        buf_append_string(&text, "0 keys");
    printf("%.*s\n", (int)text.size, (const char *)text.data);
    buf_free(&text);
}

static void print_result(const struct restoration *work)
{
    char time[TOOL_TIME_SIZE], id[RESTORE_ID_TEXT_SIZE];
    (void)tool_format_time(work->time_us, time);
    (void)restore_id_format(&work->id, id);
    if (!work->tool->is_json) {
        printf("restored the state at %s: ", time);
        print_counts(work->loader);
        printf("%s is node %" PRIu64 " of a new cluster; start it with shards %" PRIu64 "\n",
               work->dir, work->node, work->shard_count);
        if (work->encrypted != NULL)
            printf("it is encrypted with the master key %016" PRIx64 "\n",
                   crypto_fingerprint(&work->encrypted->master));
        if (work->cluster.count == 0)
            puts("other nodes start with empty directories, and receive the data from this one");
        else
            printf(
                "these are only the keys of its own shards; before the first start, restore each "
                "other listed node once, with --id %s\n",
                id);
        return;
    }
    struct json json = {.to = stdout};
    json_begin(&json, NULL, '{');
    json_string(&json, "time", time);
    json_number(&json, "keys", bulk_loader_key_count(work->loader));
    for (int keyspace = KEYSPACE_TOKENS + 1; keyspace < KEYSPACE_MAX; keyspace++)
        json_number(&json, service_unit_name(keyspace),
                    bulk_loader_unit_count(work->loader, keyspace));
    json_hex(&json, "cluster", bulk_loader_identity(work->loader)->cluster_id);
    json_number(&json, "node", work->node);
    if (work->cluster.count > 0)
        json_string(&json, "id", id);
    json_number(&json, "shards", work->shard_count);
    json_boolean(&json, "is_encrypted", work->encrypted != NULL);
    json_end(&json, '}');
}

static enum tool_exit restore(struct restoration *work)
{
    static enum tool_exit (*const steps[])(struct restoration *) = {check_keeps_encryption,
                                                                    choose_cluster,
                                                                    choose_time,
                                                                    choose_slot_rules,
                                                                    choose_id,
                                                                    check_is_outside_of_backup,
                                                                    open_directory,
                                                                    encrypt_sort_files,
                                                                    omit_foreign_shards,
                                                                    fold,
                                                                    check_import,
                                                                    move_old_data,
                                                                    encrypt_directory,
                                                                    build,
                                                                    mark_finished};
    enum tool_exit code =
        exit_code_of(read_complete_manifest(&work->dest, &work->manifest, &work->error));

    for (size_t i = 0; code == TOOL_OK && i < COUNT_OF(steps); i++) {
        code = steps[i](work);
        if (steps[i] == choose_id && work->drawn_id != NULL)
            break;
    }
    return code;
}

static enum tool_exit run_restoration(struct restoration work)
{
    struct tool *tool = work.tool;
    work.dir = tool_option(tool, "--dir");
    if (!tool_number_option(tool, "--shards", 1, BACKUP_SHARDS_MAX, &work.shard_count) ||
        !dest_open(&work.dest, tool, disk_read_only()))
        return TOOL_UNABLE;
    if (!keys_load_of_node(tool, work.dir, &work.node_keys)) {
        dest_close(&work.dest);
        return TOOL_UNABLE;
    }
    enum tool_exit code = restore(&work);
    if (code != TOOL_OK)
        (void)tool_fail_with(tool, code, &work.error);
    else if (work.drawn_id == NULL)
        print_result(&work);
    bulk_loader_free(work.loader);
    backup_fold_free(work.fold);
    encrypted_dir_close(work.encrypted);
    encrypted_disk_free(work.fold_disk);
    keys_free(work.node_keys);
    lock_release(work.lock);
    dest_close(&work.dest);
    backup_manifest_fini(&work.manifest);
    return code;
}

enum tool_exit restore_all_shards(struct tool *tool)
{
    return run_restoration((struct restoration){.tool = tool});
}

enum tool_exit restore_own_shards(struct tool *tool, const char *cluster, uint64_t node,
                                  const char *id)
{
    return run_restoration(
        (struct restoration){.tool = tool, .cluster_text = cluster, .node = node, .id_text = id});
}

enum tool_exit restore_draw_id(struct tool *tool, const char *cluster, struct buf *id)
{
    return run_restoration(
        (struct restoration){.tool = tool, .cluster_text = cluster, .node = 1, .drawn_id = id});
}

static enum tool_exit run(struct tool *tool)
{
    struct restoration work = {.tool = tool,
                               .cluster_text = tool_option(tool, "--cluster"),
                               .id_text = tool_option(tool, "--id")};
    if (!tool_number_option(tool, "--node", 1, INT32_MAX, &work.node))
        return TOOL_UNABLE;
    return run_restoration(work);
}

static const struct tool_option options[] = {
    {.name = "--dir", .value = "DIR", .help = "the new data directory", .is_required = true},
    DEST_KEY_FILE_OPTION,
    DEST_KEY_COMMAND_OPTION,
    NODE_KEY_FILE_OPTION,
    NODE_KEY_COMMAND_OPTION,
    {.name = "--allow-plain", .help = "make a plain directory from an encrypted backup"},
    {.name = "--time",
     .value = "TIME",
     .help = "2025-11-12T10:20:30Z, or Unix seconds (default: the end)"},
    {.name = "--shards", .value = "N", .help = "the number of shards (default: as in the backup)"},
    {.name = "--key-group",
     .value = "GROUPS",
     .help = "'bull: 2 ...', none or default (default: as in the backup)"},
    {.name = "--cluster", .value = "LIST", .help = "spread the shards over these nodes"},
    {.name = "--node", .value = "N", .help = "with --cluster: the node whose directory DIR is"},
    {.name = "--id", .value = "ID", .help = "with --cluster: what the first restore has printed"},
    {.name = "--force", .help = "move existing data in DIR to a subdirectory"},
    {0},
};

const struct tool_command restore_command = {
    .name = "restore",
    .summary = "make a data directory from a backup",
    .description =
        "The result is node 1 of a new cluster, with the keys, queues, users, functions,\n"
        "scripts, settings and tokens of that time. For a cluster, restore only on the\n"
        "machine of node 1. Start the other nodes with empty directories, and all with the\n"
        "same list in the directive 'cluster'.\n"
        "If the data do not fit on one disk, run it on each machine with --cluster and\n"
        "--node. The result is a cluster as after RAFT GROW.\n"
        "With the master key of the node, the directory and all sort files are encrypted.\n",
    .operand = "DEST",
    .options = options,
    .run = run,
};

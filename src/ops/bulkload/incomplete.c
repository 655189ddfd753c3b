/* The file BUILDING, which says that the other files of the server in its directory are incomplete.
 * It is durable before the first of them is created, and is deleted after the last of them is
 * durable, or after all of them are deleted. */
#include "base/os/path.h"
#include "base/util/steps.h"
#include "ops/bulkload/state.h"

#define MARK "BUILDING"

enum { DEPTH_MAX = 4 }; /* shard, generation, file */

static bool is_mark(const char *name)
{
    return strcmp(name, MARK) == 0;
}

static bool is_log_or_shard(const char *name)
{
    return strcmp(name, "wal") == 0 || strncmp(name, "shard-", strlen("shard-")) == 0;
}

static bool has_name(const struct buf *names, bool (*matches)(const char *name))
{
    for (const char *name = NULL; (name = path_next_name(names, name)) != NULL;) {
        if (matches(name))
            return true;
    }
    return false;
}

/* Deletes a file, or a directory with its content. */
static enum disk_err remove_tree(struct disk *disk, const char *dir, const char *entry, int depth)
{
    struct buf buf = {0}, names = {0};
    const char *path = path_join(&buf, dir, entry);
    bool is_dir = depth < DEPTH_MAX && disk->ops->list_dir(disk, path, &names) == DISK_OK;
    enum disk_err err = DISK_OK;
    for (const char *name = NULL;
         is_dir && err == DISK_OK && (name = path_next_name(&names, name));)
        err = remove_tree(disk, path, name, depth + 1);
    /* So no crash can bring old files back into a later directory of the same name. */
    if (is_dir && err == DISK_OK)
        err = DURABLE_STEP(build_dir_synced, disk->ops->sync_dir(disk, path));
    if (err == DISK_OK)
        err = DURABLE_STEP(build_file_removed, disk->ops->remove(disk, path));
    buf_free(&buf);
    buf_free(&names);
    return err;
}

static enum disk_err remove_mark(struct disk *disk, const char *dir)
{
    enum disk_err err = DURABLE_STEP(build_dir_synced, disk->ops->sync_dir(disk, dir));
    if (err == DISK_OK)
        err = remove_tree(disk, dir, MARK, DEPTH_MAX);
    return err != DISK_OK ? err : DURABLE_STEP(build_dir_synced, disk->ops->sync_dir(disk, dir));
}

bool bulk_loader_discard_incomplete(struct disk *disk, const char *dir, bool *was_incomplete,
                                    struct buf *error)
{
    struct buf names = {0};
    enum disk_err err = disk->ops->list_dir(disk, dir, &names);
    *was_incomplete = err == DISK_OK && has_name(&names, is_mark);
    for (const char *name = NULL;
         *was_incomplete && err == DISK_OK && (name = path_next_name(&names, name)) != NULL;) {
        if (is_log_or_shard(name) || strcmp(name, "quoin.id") == 0)
            err = remove_tree(disk, dir, name, 0);
    }
    if (*was_incomplete && err == DISK_OK)
        err = remove_mark(disk, dir);
    if (err != DISK_OK)
        buf_printf(error, "%s: cannot %s: %s", dir,
                   *was_incomplete ? "delete the files of an incomplete import or restore"
                                   : "list the directory",
                   disk_err_text(err));
    buf_free(&names);
    return err == DISK_OK;
}

/* Without this check, a failed build would delete the data of a node. */
static bool check_has_no_data(struct bulk_loader *loader)
{
    struct disk *disk = loader->options.disk;
    const char *dir = loader->options.dir;
    struct buf names = {0}, error = {0};
    bool was_incomplete;
    if (!bulk_loader_discard_incomplete(disk, dir, &was_incomplete, &error))
        (void)bulk_loader_fail(loader, "%.*s", (int)error.size, (const char *)error.data);
    else if (disk->ops->list_dir(disk, dir, &names) != DISK_OK)
        (void)bulk_loader_fail(loader, "%s: cannot list the directory", dir);
    else if (has_name(&names, is_log_or_shard))
        (void)bulk_loader_fail(loader, "%s already contains data", dir);
    buf_free(&names);
    buf_free(&error);
    return loader->error.size == 0;
}

bool bulk_loader_mark_incomplete(struct bulk_loader *loader)
{
    if (!check_has_no_data(loader))
        return false;
    const char *dir = loader->options.dir;
    struct buf path = {0};
    loader->has_begun = true;
    enum disk_err err = DURABLE_STEP(
        build_planned,
        disk_replace_file(loader->options.disk, dir, path_join(&path, dir, MARK),
                          BYTES_LITERAL("An import or restore is incomplete. The next start of "
                                        "quoin-server deletes what it has written.\n")));
    buf_free(&path);
    return err == DISK_OK || bulk_loader_fail(loader, "%s/" MARK ": %s", dir, disk_err_text(err));
}

bool bulk_loader_mark_complete(struct bulk_loader *loader)
{
    const char *dir = loader->options.dir;
    enum disk_err err = remove_mark(loader->options.disk, dir);
    return err == DISK_OK ||
           bulk_loader_fail(loader, "%s/" MARK ": cannot delete it: %s", dir, disk_err_text(err));
}

#include "ops/backup/storage.h"

#include <errno.h>

static enum disk_err read_file(void *disk, const char *path, struct buf *out)
{
    return disk_read_file(disk, path, out);
}

static enum disk_err replace_file(void *disk, const char *dir, const char *path,
                                  struct bytes content)
{
    return disk_replace_file(disk, dir, path, content);
}

static enum disk_err create_dir(void *disk, const char *path)
{
    return disk_make_dir(disk, path);
}

static enum disk_err list_dir(void *context, const char *path, struct buf *names)
{
    struct disk *disk = context;
    return disk->ops->list_dir(disk, path, names);
}

static enum disk_err remove_file(void *context, const char *path)
{
    struct disk *disk = context;
    return disk->ops->remove(disk, path);
}

static const char *reason(void *context)
{
    (void)context;
    return strerror(errno);
}

struct backup_storage backup_storage_of_disk(struct disk *disk)
{
    static const struct backup_storage_ops ops = {
        read_file, replace_file, create_dir, list_dir, remove_file, reason, .may_act_late = false};
    return (struct backup_storage){&ops, disk};
}

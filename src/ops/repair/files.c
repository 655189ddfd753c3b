#include "ops/repair/files.h"

#include "base/os/path.h"
#include "base/util/mem.h"
#include "base/util/steps.h"

bool repair_find_name(struct disk *disk, const char *dir, const char *name, bool *exists,
                      struct buf *error)
{
    struct buf names = {0};
    bool is_ok = repair_check(disk->ops->list_dir(disk, dir, &names), dir, error);
    const char *at = path_next_name(&names, NULL);
    while (at != NULL && strcmp(at, name) != 0)
        at = path_next_name(&names, at);
    *exists = at != NULL;
    buf_free(&names);
    return is_ok;
}

bool repair_check(enum disk_err err, const char *path, struct buf *error)
{
    if (err != DISK_OK)
        buf_printf(error, "%s: %s", path, disk_err_text(err));
    return err == DISK_OK;
}

bool repair_sync_dir(struct disk *disk, const char *dir, struct buf *error)
{
    return repair_check(DURABLE_STEP(repair_synced, disk->ops->sync_dir(disk, dir)), dir, error);
}

bool repair_rename(struct disk *disk, const char *from_dir, const char *from, const char *to_dir,
                   const char *to, struct buf *error)
{
    char *from_path = path_new(from_dir, from), *to_path = path_new(to_dir, to);
    enum disk_err err = DURABLE_STEP(repair_renamed, disk->ops->rename(disk, from_path, to_path));
    bool is_ok = repair_check(err, from_path, error);
    mem_free(from_path);
    mem_free(to_path);
    return is_ok;
}

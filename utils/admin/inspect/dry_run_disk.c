/* Existing files are opened and read in the file system `below`. Of new files and directories, only
 * the path is stored. This is sufficient for the start of a server, because the start never reads
 * its own writes. */
#include "dry_run_disk.h"

#include <string.h>

#include "base/os/path.h"
#include "base/util/mem.h"

struct dry_run_disk {
    struct disk disk;
    struct disk *below;
    struct buf made; /* paths of new files and directories, each with a NUL byte at its end */
};

struct dry_run_file {
    struct disk_file file;
    struct disk_file *below; /* the file in the file system `below`; NULL: a new file */
    uint64_t size;           /* size of a new file */
};

static struct dry_run_disk *self_of(struct disk *disk)
{
    return CONTAINER_OF(disk, struct dry_run_disk, disk);
}

static struct dry_run_file *file_of(struct disk_file *file)
{
    return CONTAINER_OF(file, struct dry_run_file, file);
}

static bool is_created(const struct dry_run_disk *self, const char *path)
{
    for (const char *made = NULL; (made = path_next_name(&self->made, made)) != NULL;) {
        if (strcmp(made, path) == 0)
            return true;
    }
    return false;
}

static void add_created(struct dry_run_disk *self, const char *path)
{
    if (!is_created(self, path))
        buf_append(&self->made, bytes_of(path, strlen(path) + 1));
}

static bool exists(struct dry_run_disk *self, const char *path)
{
    struct disk_file *file;
    struct buf names = {0};
    if (is_created(self, path))
        return true;
    bool is_file = self->below->ops->open(self->below, path, false, &file) == DISK_OK;
    if (is_file)
        file->ops->close(file);
    bool is_dir = !is_file && self->below->ops->list_dir(self->below, path, &names) == DISK_OK;
    buf_free(&names);
    return is_file || is_dir;
}

static const struct disk_ops dry_run_ops;

static enum disk_err dry_run_open(struct disk *disk, const char *path, bool create,
                                  struct disk_file **out)
{
    struct dry_run_disk *self = self_of(disk);
    struct disk_file *below = NULL;
    enum disk_err err =
        is_created(self, path) ? DISK_OK : self->below->ops->open(self->below, path, false, &below);
    if (err == DISK_ABSENT && create) {
        add_created(self, path);
        err = DISK_OK;
    }
    if (err != DISK_OK)
        return err;
    struct dry_run_file *file = mem_zero(sizeof(*file));
    *file = (struct dry_run_file){.file = {.ops = &dry_run_ops}, .below = below};
    *out = &file->file;
    return DISK_OK;
}

static enum disk_err dry_run_open_cached(struct disk *disk, const char *path,
                                         struct disk_file **out)
{
    return dry_run_open(disk, path, false, out);
}

static void dry_run_close(struct disk_file *file)
{
    struct disk_file *below = file_of(file)->below;
    if (below != NULL)
        below->ops->close(below);
    mem_free(file_of(file));
}

static enum disk_err dry_run_read(struct disk_file *file, uint64_t offset, void *out, size_t size,
                                  size_t *got)
{
    struct disk_file *below = file_of(file)->below;
    *got = 0;
    return below == NULL ? DISK_OK : below->ops->read(below, offset, out, size, got);
}

static enum disk_err dry_run_write(struct disk_file *file, uint64_t offset,
                                   const struct iovec *parts, int part_count)
{
    for (int i = 0; i < part_count; i++)
        offset += parts[i].iov_len;
    if (offset > file_of(file)->size)
        file_of(file)->size = offset;
    return DISK_OK;
}

static enum disk_err dry_run_sync(struct disk_file *file)
{
    (void)file;
    return DISK_OK;
}

static void dry_run_write_back(struct disk_file *file, uint64_t offset, uint64_t size)
{
    (void)file;
    (void)offset;
    (void)size;
}

static enum disk_err dry_run_allocate(struct disk_file *file, uint64_t size)
{
    file_of(file)->size = size;
    return DISK_OK;
}

static enum disk_err dry_run_size(struct disk_file *file, uint64_t *size)
{
    struct disk_file *below = file_of(file)->below;
    *size = file_of(file)->size;
    return below == NULL ? DISK_OK : below->ops->size(below, size);
}

static enum disk_err dry_run_rename(struct disk *disk, const char *from, const char *to)
{
    (void)from;
    add_created(self_of(disk), to);
    return DISK_OK;
}

static enum disk_err dry_run_remove(struct disk *disk, const char *path)
{
    return exists(self_of(disk), path) ? DISK_OK : DISK_ABSENT;
}

static enum disk_err dry_run_make_dir(struct disk *disk, const char *path)
{
    if (exists(self_of(disk), path))
        return DISK_EXISTS;
    add_created(self_of(disk), path);
    return DISK_OK;
}

static enum disk_err dry_run_sync_dir(struct disk *disk, const char *path)
{
    (void)disk;
    (void)path;
    return DISK_OK;
}

static enum disk_err dry_run_list_dir(struct disk *disk, const char *path, struct buf *names)
{
    struct dry_run_disk *self = self_of(disk);
    enum disk_err err = self->below->ops->list_dir(self->below, path, names);
    return err == DISK_ABSENT && is_created(self, path) ? DISK_OK : err;
}

static enum disk_err dry_run_free_space(struct disk *disk, const char *path, uint64_t *free_bytes)
{
    struct disk *below = self_of(disk)->below;
    return below->ops->free_space(below, path, free_bytes);
}

static const struct disk_ops dry_run_ops = {
    .open = dry_run_open,
    .open_cached = dry_run_open_cached,
    .close = dry_run_close,
    .read = dry_run_read,
    .write = dry_run_write,
    .write_back = dry_run_write_back,
    .sync = dry_run_sync,
    .allocate = dry_run_allocate,
    .size = dry_run_size,
    .rename = dry_run_rename,
    .remove = dry_run_remove,
    .make_dir = dry_run_make_dir,
    .sync_dir = dry_run_sync_dir,
    .list_dir = dry_run_list_dir,
    .free_space = dry_run_free_space,
};

struct disk *dry_run_disk_new(struct disk *below)
{
    struct dry_run_disk *self = mem_zero(sizeof(*self));
    self->below = below;
    self->disk.ops = &dry_run_ops;
    return &self->disk;
}

void dry_run_disk_free(struct disk *disk)
{
    if (disk == NULL)
        return;
    buf_free(&self_of(disk)->made);
    mem_free(self_of(disk));
}

/* Implements only the operations that dry_run_disk.c calls. disk_real cannot be used, because it
 * opens files for writing. */
#include "read_only_disk.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"

struct read_only_file {
    struct disk_file file;
    int fd;
};

static int fd_of(struct disk_file *file)
{
    return CONTAINER_OF(file, struct read_only_file, file)->fd;
}

static const struct disk_ops read_only_ops;

static enum disk_err read_only_open(struct disk *disk, const char *path, bool create,
                                    struct disk_file **out)
{
    (void)disk;
    ASSERT(!create);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? DISK_ABSENT : DISK_IO;
    struct read_only_file *file = mem_alloc(sizeof(*file));
    *file = (struct read_only_file){.file = {.ops = &read_only_ops}, .fd = fd};
    *out = &file->file;
    return DISK_OK;
}

static enum disk_err read_only_open_cached(struct disk *disk, const char *path,
                                           struct disk_file **out)
{
    return read_only_open(disk, path, false, out);
}

static void read_only_close(struct disk_file *file)
{
    (void)close(fd_of(file));
    mem_free(CONTAINER_OF(file, struct read_only_file, file));
}

static enum disk_err read_only_read(struct disk_file *file, uint64_t offset, void *out, size_t size,
                                    size_t *got)
{
    *got = 0;
    while (*got < size) {
        ssize_t count = pread(fd_of(file), (char *)out + *got, size - *got, (off_t)(offset + *got));
        if (count < 0 && errno == EINTR)
            continue;
        if (count < 0)
            return DISK_IO;
        if (count == 0)
            break;
        *got += (size_t)count;
    }
    return DISK_OK;
}

static enum disk_err read_only_size(struct disk_file *file, uint64_t *size)
{
    struct stat status;
    if (fstat(fd_of(file), &status) != 0)
        return DISK_IO;
    *size = (uint64_t)status.st_size;
    return DISK_OK;
}

static enum disk_err read_only_list_dir(struct disk *disk, const char *path, struct buf *names)
{
    (void)disk;
    return disk_real()->ops->list_dir(disk_real(), path, names);
}

static enum disk_err read_only_free_space(struct disk *disk, const char *path, uint64_t *free_bytes)
{
    (void)disk;
    return disk_real()->ops->free_space(disk_real(), path, free_bytes);
}

static const struct disk_ops read_only_ops = {
    .open = read_only_open,
    .open_cached = read_only_open_cached,
    .close = read_only_close,
    .read = read_only_read,
    .size = read_only_size,
    .list_dir = read_only_list_dir,
    .free_space = read_only_free_space,
};

static const struct disk shared_disk = {.ops = &read_only_ops};

struct disk *read_only_disk(void)
{
    return (struct disk *)(size_t)&shared_disk;
}

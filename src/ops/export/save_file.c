#include "ops/export/save_file.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#define TEMPORARY_NAME "temp-quoin.rdb"

enum { HEAD_SIZE = 256, KEPT_MAX = 1000 };

enum old_file { OLD_NONE, OLD_OWN, OLD_FOREIGN };

struct path {
    char text[PATH_MAX + NAME_MAX + 32];
};

static struct path path_of(const struct save_file *file, const char *name)
{
    struct path path;
    (void)snprintf(path.text, sizeof(path.text), "%s/%s", file->options.dir, name);
    return path;
}

static bool refuse(struct save_file *file, const char *name, const char *why)
{
    (void)snprintf(file->error, sizeof(file->error), "%s/%s: %s", file->options.dir, name, why);
    return false;
}

static bool check(struct save_file *file, const char *name, enum disk_err err)
{
    return err == DISK_OK ||
           refuse(file, name, err == DISK_IO ? strerror(errno) : disk_err_text(err));
}

/* Finds out who has written the file with the final name. */
static bool examine_old_file(struct save_file *file, enum old_file *out)
{
    const struct save_file_options *own = &file->options;
    struct disk_file *old;
    uint8_t head[HEAD_SIZE];
    size_t size = 0;
    *out = OLD_NONE;
    enum disk_err err = own->disk->ops->open_cached(own->disk, path_of(file, own->name).text, &old);
    if (err != DISK_OK)
        return err == DISK_ABSENT || check(file, own->name, err);
    bool is_read = check(file, own->name, old->ops->read(old, 0, head, sizeof(head), &size));
    old->ops->close(old);
    if (!is_read)
        return false;
    if (!bytes_start_with(bytes_of(head, size), BYTES_LITERAL("REDIS")) &&
        !bytes_start_with(bytes_of(head, size), BYTES_LITERAL("VALKEY")))
        return refuse(file, own->name, "this is no RDB file; remove it, or change dbfilename");
    *out = memmem(head, size, own->origin, strlen(own->origin)) != NULL ? OLD_OWN : OLD_FOREIGN;
    return true;
}

/* Clients must not lose the space for their writes to a file that is only a copy. */
static bool check_free_space(struct save_file *file)
{
    const struct save_file_options *own = &file->options;
    uint64_t free_bytes;
    if (!check(file, TEMPORARY_NAME, own->disk->ops->free_space(own->disk, own->dir, &free_bytes)))
        return false;
    return free_bytes >= own->free_min ||
           refuse(file, TEMPORARY_NAME, "the disk is too full; the rest is kept for new writes");
}

static bool open_file(struct save_file *file)
{
    struct disk *disk = file->options.disk;
    struct disk_file *opened;
    const struct path path = path_of(file, TEMPORARY_NAME);
    if (!check(file, TEMPORARY_NAME, disk->ops->open(disk, path.text, file->size == 0, &opened)))
        return false;
    file->file = opened;
    return true;
}

static void close_file(struct save_file *file)
{
    if (file->file != NULL)
        file->file->ops->close(file->file);
    file->file = NULL;
}

static bool sync_and_close(struct save_file *file)
{
    bool is_synced = check(file, TEMPORARY_NAME, file->file->ops->sync(file->file));
    close_file(file);
    file->synced_size = file->size;
    return is_synced;
}

bool save_file_begin(struct save_file *file)
{
    const struct save_file_options *own = &file->options;
    ASSERT(file->file == NULL && file->size == 0);
    if (own->name[0] == 0 || strchr(own->name, '/') != NULL || strlen(own->name) > NAME_MAX ||
        strcmp(own->name, TEMPORARY_NAME) == 0)
        return refuse(file, own->name, "dbfilename must be the name of a file, not a path");
    enum disk_err err = own->disk->ops->remove(own->disk, path_of(file, TEMPORARY_NAME).text);
    enum old_file old;
    return (err == DISK_ABSENT || check(file, TEMPORARY_NAME, err)) &&
           examine_old_file(file, &old) && check_free_space(file) && open_file(file);
}

/* One large sync at the end would delay the syncs of the log. Opening the file again removes its
 * pages from the page cache, where they would displace those of LevelDB (base/os/disk.h). */
bool save_file_append(struct save_file *file, struct bytes bytes)
{
    if (bytes.size == 0)
        return true;
    struct iovec part = {.iov_base = (void *)bytes.data, .iov_len = bytes.size};
    if (!check(file, TEMPORARY_NAME, file->file->ops->write(file->file, file->size, &part, 1)))
        return false;
    file->file->ops->write_back(file->file, file->size, bytes.size);
    file->size += bytes.size;
    if (file->size - file->synced_size < SAVE_FILE_SYNC_SIZE)
        return true;
    return sync_and_close(file) && check_free_space(file) && open_file(file);
}

/* The new name of the old file is durable before the new file can replace anything. */
static bool keep_old_file(struct save_file *file)
{
    const struct save_file_options *own = &file->options;
    const struct disk_ops *ops = own->disk->ops;
    for (unsigned number = 1; number <= KEPT_MAX; number++) {
        char name[NAME_MAX + 16];
        struct disk_file *other;
        (void)snprintf(name, sizeof(name), "%s.kept-%u", own->name, number);
        const struct path from = path_of(file, own->name), to = path_of(file, name);
        enum disk_err err = ops->open_cached(own->disk, to.text, &other);
        if (err == DISK_OK) {
            ops->close(other);
            continue;
        }
        if (!check(file, name,
                   err == DISK_ABSENT ? ops->rename(own->disk, from.text, to.text) : err))
            return false;
        file->kept = number;
        return check(file, name, ops->sync_dir(own->disk, own->dir));
    }
    return refuse(file, own->name, "too many files of other servers were kept; remove them");
}

bool save_file_publish(struct save_file *file)
{
    const struct save_file_options *own = &file->options;
    const struct path from = path_of(file, TEMPORARY_NAME), to = path_of(file, own->name);
    enum old_file old;
    return sync_and_close(file) && examine_old_file(file, &old) &&
           (old != OLD_FOREIGN || keep_old_file(file)) &&
           check(file, own->name, own->disk->ops->rename(own->disk, from.text, to.text)) &&
           check(file, own->name, own->disk->ops->sync_dir(own->disk, own->dir));
}

void save_file_discard(struct save_file *file)
{
    struct disk *disk = file->options.disk;
    close_file(file);
    /* The next save tries again, and reports the error. */
    (void)disk->ops->remove(disk, path_of(file, TEMPORARY_NAME).text);
}

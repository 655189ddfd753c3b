#include "ops/archive/write_job.h"

#include <errno.h>
#include <string.h>

#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "base/util/steps.h"

/* Deletes as many files as possible. Returns the first error. */
static enum disk_err delete_files(const struct archive_write_job *write)
{
    struct disk *disk = write->disk;
    enum disk_err first = DISK_OK;
    for (size_t at = 0; at < write->obsolete.size;) {
        const char *path = (const char *)write->obsolete.data + at;
        enum disk_err err = DURABLE_STEP(archive_file_deleted, disk->ops->remove(disk, path));
        if (first == DISK_OK && err != DISK_ABSENT)
            first = err;
        at += strlen(path) + 1;
    }
    return first;
}

/* The payloads are not copied. Each follows its head, and the first head follows the header. */
static enum disk_err write_records(const struct archive_write_job *write, struct disk_file *file)
{
    size_t count = archive_entry_count(&write->entries);
    struct buf heads = {0};
    if (write->offset == 0)
        archive_append_header(&heads, &write->id);
    size_t header_size = heads.size;
    for (size_t i = 0; i < count; i++)
        archive_append_head(&heads, &write->id, archive_entry_at(&write->entries, i));
    struct iovec *parts = mem_alloc(2 * count * sizeof(*parts));
    int part_count = 0;
    for (size_t i = 0, at = 0; i < count; i++) {
        const struct entry *entry = archive_entry_at(&write->entries, i);
        size_t size = ARCHIVE_HEAD_SIZE + (i == 0 ? header_size : 0);
        parts[part_count++] = (struct iovec){heads.data + at, size};
        if (entry->size > 0)
            parts[part_count++] = (struct iovec){entry->payload, entry->size};
        at += size;
    }
    enum disk_err err =
        DURABLE_STEP(archive_written, file->ops->write(file, write->offset, parts, part_count));
    int reason = errno;
    mem_free(parts);
    buf_free(&heads);
    errno = reason;
    return err;
}

static enum disk_err open_file(const struct archive_write_job *write, struct disk_file **file)
{
    struct disk *disk = write->disk;
    bool is_new = write->offset == 0;
    enum disk_err err = is_new ? disk_make_dir(disk, write->dir) : DISK_OK;
    if (err != DISK_OK)
        return err;
    struct buf buf = {0};
    archive_append_path(&buf, write->dir, &write->id);
    const char *path = (const char *)buf.data;
    err =
        is_new ? disk->ops->open(disk, path, true, file) : disk->ops->open_cached(disk, path, file);
    int reason = errno;
    buf_free(&buf);
    errno = reason;
    return err;
}

static enum disk_err append_entries(const struct archive_write_job *write)
{
    struct disk_file *file;
    enum disk_err err = open_file(write, &file);
    if (err != DISK_OK)
        return err;
    err = write_records(write, file);
    if (err == DISK_OK && !NODE_MUTANT(archive_files_are_not_synced))
        err = DURABLE_STEP(archive_synced, file->ops->sync(file));
    int reason = errno;
    file->ops->close(file);
    errno = reason;
    /* This also makes the deletions durable. A deleted file that returned could hide this one. */
    if (err == DISK_OK && write->offset == 0 && !NODE_MUTANT(archive_names_are_not_synced))
        err = DURABLE_STEP(archive_named, write->disk->ops->sync_dir(write->disk, write->dir));
    return err;
}

void archive_write_job_run(struct job *job)
{
    struct archive_write_job *write = CONTAINER_OF(job, struct archive_write_job, job);
    write->err = delete_files(write);
    if (write->err == DISK_OK && write->entries.size > 0)
        write->err = append_entries(write);
    write->error_number = errno;
}

#include "exec/warm/uses_file.h"

#include "base/codec/fields.h"
#include "base/os/path.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "router/forward/read_sample.h"

#define FIRST_LINE BYTES_LITERAL("quoin-hot-keys 1\n")

enum { BLOCK_HEAD_SIZE = 4 + 4 + 8 };

/* Replaces `out` by the next bytes of the file. */
static bool read_next(struct uses_file *file, struct disk_file *opened, size_t size,
                      struct buf *out)
{
    size_t got = 0;
    buf_clear(out);
    if (size > 0 &&
        opened->ops->read(opened, file->offset, buf_extend(out, size), size, &got) != DISK_OK)
        return false;
    file->offset += size;
    return got == size;
}

static bool read_block(struct uses_file *file, struct disk_file *opened, struct uses_block *block)
{
    struct buf *bytes = &block->uses;
    if (file->offset == 0 && (!read_next(file, opened, FIRST_LINE.size, bytes) ||
                              !bytes_equal(buf_bytes(bytes), FIRST_LINE)))
        return false;
    if (!read_next(file, opened, BLOCK_HEAD_SIZE, bytes))
        return false;
    struct fields fields = fields_of(buf_bytes(bytes));
    uint32_t size = read_u32(&fields);
    block->shard = read_u32(&fields);
    uint64_t sum = read_u64(&fields);
    return size <= KEY_USES_SIZE_MAX && read_next(file, opened, size, bytes) &&
           hash_bytes(buf_bytes(bytes), block->shard) == sum;
}

bool uses_file_read_block(struct uses_file *file, struct uses_block *block)
{
    char *path = path_new(file->dir, USES_FILE_NAME);
    struct disk_file *opened;
    enum disk_err err = file->disk->ops->open_cached(file->disk, path, &opened);
    mem_free(path);
    if (err != DISK_OK)
        return false;
    bool is_read = read_block(file, opened, block);
    opened->ops->close(opened);
    return is_read;
}

static enum disk_err append_block(struct uses_file *file, const char *path,
                                  const struct uses_block *block)
{
    struct disk_file *opened;
    enum disk_err err = file->disk->ops->open(file->disk, path, file->offset == 0, &opened);
    if (err != DISK_OK)
        return err;
    struct buf bytes = {0};
    if (file->offset == 0)
        buf_append(&bytes, FIRST_LINE);
    put_u32(&bytes, (uint32_t)block->uses.size);
    put_u32(&bytes, block->shard);
    put_u64(&bytes, hash_bytes(buf_bytes(&block->uses), block->shard));
    buf_append(&bytes, buf_bytes(&block->uses));
    err = opened->ops->write(opened, file->offset, &(struct iovec){bytes.data, bytes.size}, 1);
    opened->ops->close(opened);
    file->offset += bytes.size;
    buf_free(&bytes);
    return err;
}

enum disk_err uses_file_write_block(struct uses_file *file, const struct uses_block *block,
                                    bool is_last)
{
    ASSERT(block->uses.size <= KEY_USES_SIZE_MAX);
    struct disk *disk = file->disk;
    char *path = path_new(file->dir, USES_FILE_NAME);
    char *temporary = path_new(file->dir, USES_FILE_NAME ".tmp");
    if (file->offset == 0)
        (void)disk->ops->remove(disk, temporary); /* An earlier process may have left the file. */
    enum disk_err err = append_block(file, temporary, block);
    if (err == DISK_OK && is_last)
        err = disk->ops->rename(disk, temporary, path);
    if (err != DISK_OK)
        (void)disk->ops->remove(disk, temporary);
    mem_free(temporary);
    mem_free(path);
    return err;
}

void uses_file_delete(struct disk *disk, const char *dir)
{
    struct buf path = {0};
    (void)disk->ops->remove(disk, path_join(&path, dir, USES_FILE_NAME));
    (void)disk->ops->remove(disk, path_join(&path, dir, USES_FILE_NAME ".tmp"));
    buf_free(&path);
}

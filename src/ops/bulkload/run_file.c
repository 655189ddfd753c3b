#include "ops/bulkload/run_file.h"

#include "base/util/endian.h"
#include "base/util/hash.h"
#include "base/util/steps.h"

enum {
    HEADER_SIZE = 13,
    WRITE_SIZE = 256 << 10,
    /* After a jump, only a few rows may be needed. Each further read has twice the size. */
    FIRST_READ_SIZE = 8 << 10,
};

static bool fail(struct run_file *file, const char *action, const char *reason)
{
    if (file->error->size == 0) {
        buf_printf(file->error, "%s: cannot %s the temporary file for sorting: %s", file->dir,
                   action, reason);
        buf_append_u8(file->error, 0);
    }
    return false;
}

void run_file_open(struct run_file *file, struct disk *disk, const char *dir, struct buf *error)
{
    struct buf path = {0};
    *file = (struct run_file){.dir = dir, .error = error};
    buf_printf(&path, "%s/sort.tmp%c", dir, 0);
    enum disk_err err = disk->ops->open(disk, (const char *)path.data, true, &file->file);
    if (err == DISK_OK)
        err = DURABLE_STEP(sort_file_unnamed, disk->ops->remove(disk, (const char *)path.data));
    if (err != DISK_OK)
        (void)fail(file, "create", disk_err_text(err));
    buf_free(&path);
}

void run_file_close(struct run_file *file)
{
    if (file->file != NULL)
        file->file->ops->close(file->file);
    buf_free(&file->pending);
    buf_free(&file->runs);
    *file = (struct run_file){0};
}

/* ---- writing ---- */

static uint32_t compute_checksum(const struct row *row)
{
    return (uint32_t)hash_bytes(row->value, hash_bytes(row->key, row->op));
}

/* Writes the pending bytes and then `more`. file->size already includes both. */
static void write_pending(struct run_file *file, struct bytes more)
{
    const struct iovec parts[] = {{file->pending.data, file->pending.size},
                                  {(void *)(uintptr_t)more.data, more.size}};
    size_t size = file->pending.size + more.size;
    buf_clear(&file->pending);
    if (file->error->size > 0 || size == 0)
        return;
    enum disk_err err =
        DURABLE_STEP(sort_file_written, file->file->ops->write(file->file, file->size - size, parts,
                                                               more.size > 0 ? 2 : 1));
    if (err != DISK_OK)
        (void)fail(file, "write", disk_err_text(err));
}

void run_file_append(struct run_file *file, const struct row *row)
{
    uint8_t *header = buf_extend(&file->pending, HEADER_SIZE);
    header[0] = (uint8_t)row->op;
    put_le32(header + 1, (uint32_t)row->key.size);
    put_le32(header + 5, (uint32_t)row->value.size);
    put_le32(header + 9, compute_checksum(row));
    buf_append(&file->pending, row->key);
    file->size += HEADER_SIZE + row->key.size + row->value.size;
    if (file->pending.size + row->value.size < WRITE_SIZE)
        buf_append(&file->pending, row->value);
    else
        write_pending(file, row->value);
}

void run_file_end_run(struct run_file *file)
{
    size_t count = run_file_count(file);
    struct run run = {count == 0 ? 0 : run_file_at(file, count - 1).end, file->size};
    write_pending(file, bytes_of(NULL, 0));
    buf_append(&file->runs, bytes_of(&run, sizeof(run)));
}

size_t run_file_count(const struct run_file *file)
{
    return file->runs.size / sizeof(struct run);
}

struct run run_file_at(const struct run_file *file, size_t index)
{
    ASSERT(index < run_file_count(file));
    return ((const struct run *)(const void *)file->runs.data)[index];
}

/* ---- reading ---- */

static bool read_exactly(struct run_file *file, uint64_t offset, size_t size, struct buf *out)
{
    size_t got = 0;
    buf_clear(out);
    enum disk_err err =
        file->file->ops->read(file->file, offset, buf_extend(out, size), size, &got);
    if (err != DISK_OK)
        return fail(file, "read", disk_err_text(err));
    return got == size || fail(file, "read", "it is damaged");
}

/* Returns the first `size` bytes of the current row, or NULL after an error. */
static const uint8_t *peek(struct run_reader *reader, size_t size)
{
    uint64_t offset = reader->rest.begin, left = reader->rest.end - offset;
    uint64_t window_end = reader->window_offset + reader->window.size;
    bool is_near = offset >= reader->window_offset && offset <= window_end;
    if (is_near && offset + size <= window_end)
        return reader->window.data + (offset - reader->window_offset);
    size_t wanted = FIRST_READ_SIZE + (is_near ? 2 * reader->window.size : 0);
    wanted = wanted < reader->read_size_max ? wanted : reader->read_size_max;
    wanted = wanted < left ? wanted : (size_t)left;
    reader->window_offset = offset;
    if (!read_exactly(reader->file, offset, wanted > size ? wanted : size, &reader->window))
        return NULL;
    return reader->window.data;
}

bool run_reader_advance(struct run_reader *reader)
{
    run_reader_jump(reader, reader->rest.begin + reader->row_size);
    uint64_t left = reader->rest.end - reader->rest.begin;
    const uint8_t *at =
        left == 0 || reader->file->error->size > 0 ? NULL : peek(reader, HEADER_SIZE);
    if (at == NULL)
        return false;
    size_t key_size = get_le32(at + 1);
    uint64_t row_size = (uint64_t)HEADER_SIZE + key_size + get_le32(at + 5);
    if (key_size > ROWS_KEY_MAX || row_size > left)
        return fail(reader->file, "read", "it is damaged");
    at = peek(reader, row_size <= reader->read_size_max ? row_size : HEADER_SIZE + key_size);
    if (at == NULL)
        return false;
    reader->key = bytes_of(at + HEADER_SIZE, key_size);
    reader->row_size = row_size;
    return true;
}

void run_reader_jump(struct run_reader *reader, uint64_t offset)
{
    ASSERT(offset <= reader->rest.end);
    reader->rest.begin = offset;
    reader->row_size = 0;
}

bool run_reader_get(struct run_reader *reader, struct buf *large, struct row *row)
{
    ASSERT(reader->row_size > 0);
    const uint8_t *at = reader->key.data - HEADER_SIZE;
    if (reader->row_size > reader->read_size_max) {
        if (!read_exactly(reader->file, reader->rest.begin, reader->row_size, large))
            return false;
        at = large->data;
    }
    size_t value_offset = HEADER_SIZE + reader->key.size;
    *row = (struct row){(enum row_op)at[0], reader->key,
                        bytes_of(at + value_offset, reader->row_size - value_offset)};
    return get_le32(at + 9) == compute_checksum(row) || fail(reader->file, "read", "it is damaged");
}

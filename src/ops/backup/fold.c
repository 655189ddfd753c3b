/* All shards share one sorter, and so one limit of memory. The key of each row begins with the
 * number of its shard. */
#include "ops/backup/fold.h"

#include "base/codec/row_key.h"
#include "base/util/endian.h"
#include "base/util/mem.h"

enum { PREFIX_SIZE = 2 };

struct shard_source {
    struct row_source source;
    struct backup_fold *fold;
    uint32_t shard;
};

struct shard_cursor {
    struct row_cursor cursor;
    struct sorter_cursor *sorted;
    struct buf to; /* the end of the range, with the prefix */
    bool has_ended;
};

struct backup_fold {
    struct sorter *sorter;
    struct shard_source *shards;
    struct row_source **sources;
    struct shard_set omitted;
    struct buf key; /* scratch */
};

static struct bytes with_prefix(struct buf *out, uint32_t shard, struct bytes key)
{
    buf_clear(out);
    put_be16(buf_extend(out, PREFIX_SIZE), (uint16_t)shard);
    buf_append(out, key);
    return buf_bytes(out);
}

static struct row_cursor *new_cursor(struct row_source *source)
{
    struct shard_cursor *cursor = mem_zero(sizeof(*cursor));
    cursor->cursor.source = source;
    cursor->sorted = sorter_cursor_new(((struct shard_source *)source)->fold->sorter);
    return &cursor->cursor;
}

static void free_cursor(struct row_cursor *base)
{
    struct shard_cursor *cursor = (struct shard_cursor *)base;
    sorter_cursor_free(cursor->sorted);
    buf_free(&cursor->to);
    mem_free(cursor);
}

static void seek(struct row_cursor *base, struct bytes from, struct bytes to)
{
    struct shard_cursor *cursor = (struct shard_cursor *)base;
    const struct shard_source *source = (struct shard_source *)base->source;
    (void)with_prefix(&cursor->to, source->shard + (to.size == 0), to);
    cursor->has_ended = false;
    sorter_seek(cursor->sorted, with_prefix(&source->fold->key, source->shard, from));
}

static const char *source_error(const struct row_source *source)
{
    return backup_fold_error(((const struct shard_source *)source)->fold);
}

static enum row_step next(struct row_cursor *base, struct bytes *key, struct bytes *value)
{
    struct shard_cursor *cursor = (struct shard_cursor *)base;
    struct row row;
    if (cursor->has_ended || !sorter_next(cursor->sorted, &row) || row.key.size <= PREFIX_SIZE ||
        bytes_compare(row.key, buf_bytes(&cursor->to)) >= 0) {
        cursor->has_ended = true;
        return source_error(base->source) == NULL ? ROW_STEP_END : ROW_STEP_FAILED;
    }
    *key = bytes_of(row.key.data + PREFIX_SIZE, row.key.size - PREFIX_SIZE);
    *value = row.value;
    return ROW_STEP_ROW;
}

static const struct row_source_ops source_ops = {.cursor_new = new_cursor,
                                                 .cursor_free = free_cursor,
                                                 .seek = seek,
                                                 .next = next,
                                                 .error = source_error};

struct backup_fold *backup_fold_new(const struct sorter_options *options, uint32_t shard_count)
{
    ASSERT(shard_count > 0 && shard_count <= BACKUP_SHARDS_MAX);
    struct backup_fold *fold = mem_zero(sizeof(*fold));
    fold->sorter = sorter_new(options);
    fold->shards = mem_alloc(shard_count * sizeof(*fold->shards));
    fold->sources = mem_alloc(shard_count * sizeof(*fold->sources));
    for (uint32_t shard = 0; shard < shard_count; shard++) {
        fold->shards[shard] = (struct shard_source){{&source_ops}, fold, shard};
        fold->sources[shard] = &fold->shards[shard].source;
    }
    return fold;
}

void backup_fold_free(struct backup_fold *fold)
{
    if (fold == NULL)
        return;
    sorter_free(fold->sorter);
    buf_free(&fold->key);
    mem_free(fold->sources);
    mem_free(fold->shards);
    mem_free(fold);
}

void backup_fold_omit_keys(struct backup_fold *fold, const struct shard_set *shards)
{
    fold->omitted = *shards;
}

static bool is_omitted(const struct backup_fold *fold, uint32_t shard, struct bytes key)
{
    return shard_set_has(&fold->omitted, shard) && key.size > 0 &&
           (key.data[0] == ROW_KIND_KEY || key.data[0] == ROW_KIND_ELEMENT ||
            key.data[0] == ROW_KIND_EXPIRY);
}

bool backup_fold_add(struct backup_fold *fold, const struct backup_section *section)
{
    struct bytes rest = section->rows;
    struct row row;
    while (rows_next(&rest, &row) == ROWS_OK)
        if (!is_omitted(fold, section->shard, row.key) &&
            !sorter_add(fold->sorter, row.op, with_prefix(&fold->key, section->shard, row.key),
                        row.value))
            return false;
    return true;
}

bool backup_fold_finish(struct backup_fold *fold)
{
    return sorter_finish(fold->sorter, SORTER_SEEKABLE);
}

struct row_source *const *backup_fold_sources(const struct backup_fold *fold)
{
    return fold->sources;
}

const char *backup_fold_error(const struct backup_fold *fold)
{
    return sorter_error(fold->sorter);
}

/* The first error of a build, and the way of a row into the sorter. */
#include "ops/bulkload/state.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/util/endian.h"
#include "base/util/words.h"

const char *bulk_loader_error(const struct bulk_loader *loader)
{
    if (loader->error.size > 0)
        return (const char *)loader->error.data;
    return sorter_error(loader->sorter);
}

bool bulk_loader_fail(struct bulk_loader *loader, const char *format, ...)
{
    char text[1024];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    if (loader->error.size == 0)
        buf_append(&loader->error, bytes_of(text, strlen(text) + 1));
    return false;
}

bool bulk_loader_fail_damaged(struct bulk_loader *loader, struct bytes key)
{
    struct buf name = {0};
    words_append_ascii(&name, key);
    (void)bulk_loader_fail(loader, "there is a damaged row in %.*s", (int)name.size,
                           (const char *)name.data);
    buf_free(&name);
    return false;
}

struct buf *bulk_loader_begin_row(struct bulk_loader *loader, uint32_t shard)
{
    ASSERT(shard < loader->options.shards);
    buf_clear(&loader->row_key);
    put_be16(buf_extend(&loader->row_key, BULK_LOADER_SHARD_SIZE), (uint16_t)shard);
    return &loader->row_key;
}

bool bulk_loader_put_row(struct bulk_loader *loader, enum row_op op, struct bytes value)
{
    if (!bulk_layout_has_shard(loader->layout, get_be16(loader->row_key.data)))
        return loader->error.size == 0;
    loader->rows_size += loader->row_key.size + value.size;
    return loader->error.size == 0 &&
           sorter_add(loader->sorter, op, buf_bytes(&loader->row_key), value);
}

struct sorter *bulk_loader_new_small_sorter(const struct bulk_loader *loader)
{
    enum { MEMORY_MAX = 8 << 20 };
    const struct bulk_loader_options *options = &loader->options;
    bool has_less = options->memory_max != 0 && options->memory_max < MEMORY_MAX;
    size_t memory_max = has_less ? options->memory_max : MEMORY_MAX;
    return sorter_new(&(struct sorter_options){
        .disk = options->disk, .dir = options->dir, .memory_max = memory_max});
}

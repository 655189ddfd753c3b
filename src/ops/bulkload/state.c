/* The first error of a build, and the way of a row into the sorter. */
#include "ops/bulkload/state.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/util/endian.h"

const char *builder_error(const struct builder *builder)
{
    if (builder->error.size > 0)
        return (const char *)builder->error.data;
    return sorter_error(builder->sorter);
}

bool builder_fail(struct builder *builder, const char *format, ...)
{
    char text[1024];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    if (builder->error.size == 0)
        buf_append(&builder->error, bytes_of(text, strlen(text) + 1));
    return false;
}

struct buf *builder_begin_row(struct builder *builder, uint32_t shard)
{
    ASSERT(shard < builder->options.shards);
    buf_clear(&builder->row_key);
    put_be16(buf_extend(&builder->row_key, BUILDER_SHARD_SIZE), (uint16_t)shard);
    return &builder->row_key;
}

bool builder_put_row(struct builder *builder, enum row_op op, struct bytes value)
{
    builder->rows_size += builder->row_key.size + value.size;
    return builder->error.size == 0 &&
           sorter_add(builder->sorter, op, buf_bytes(&builder->row_key), value);
}

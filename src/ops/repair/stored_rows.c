#include "ops/repair/stored_rows.h"

#include "base/util/mem.h"

struct stored_cursor {
    struct row_cursor cursor;
    struct kv_iterator *iterator;
    struct buf to;
    bool must_advance; /* The row of the iterator was returned. */
};

static struct stored_rows *rows_of(const struct row_cursor *cursor)
{
    return CONTAINER_OF(cursor->source, struct stored_rows, source);
}

static struct row_cursor *new_cursor(struct row_source *source)
{
    struct stored_cursor *own = mem_zero(sizeof(*own));
    own->cursor.source = source;
    own->iterator = kv_new_uncached_iterator(rows_of(&own->cursor)->kv, NULL);
    return &own->cursor;
}

static void free_cursor(struct row_cursor *cursor)
{
    struct stored_cursor *own = CONTAINER_OF(cursor, struct stored_cursor, cursor);
    rows_of(cursor)->kv->ops->iterator_free(own->iterator);
    buf_free(&own->to);
    mem_free(own);
}

static void seek(struct row_cursor *cursor, struct bytes from, struct bytes to)
{
    struct stored_cursor *own = CONTAINER_OF(cursor, struct stored_cursor, cursor);
    buf_clear(&own->to);
    buf_append(&own->to, to);
    own->must_advance = false;
    rows_of(cursor)->kv->ops->seek(own->iterator, from);
}

static enum row_step next(struct row_cursor *cursor, struct bytes *key, struct bytes *value)
{
    struct stored_cursor *own = CONTAINER_OF(cursor, struct stored_cursor, cursor);
    struct stored_rows *rows = rows_of(cursor);
    const struct kv_ops *ops = rows->kv->ops;
    if (rows->error.size > 0)
        return ROW_STEP_FAILED;
    if (own->must_advance)
        ops->next(own->iterator);
    own->must_advance = ops->head(own->iterator, key, value) &&
                        (own->to.size == 0 || bytes_compare(*key, buf_bytes(&own->to)) < 0) &&
                        ops->row(own->iterator, key, value);
    if (own->must_advance)
        return ROW_STEP_ROW;
    if (ops->iterator_err(own->iterator, &rows->error) == KV_OK)
        return ROW_STEP_END;
    buf_append_u8(&rows->error, 0);
    return ROW_STEP_FAILED;
}

static const char *get_error(const struct row_source *source)
{
    return (const char *)CONTAINER_OF(source, struct stored_rows, source)->error.data;
}

void stored_rows_init(struct stored_rows *rows, struct kv *kv)
{
    static const struct row_source_ops ops = {new_cursor, free_cursor, seek, next, get_error};
    *rows = (struct stored_rows){.source = {&ops}, .kv = kv};
}

void stored_rows_fini(struct stored_rows *rows)
{
    buf_free(&rows->error);
}

#include "rows_in_memory.h"

#include "base/util/mem.h"
#include "row_map.h"

struct memory_source {
    struct row_source source;
    struct row_map map;
    size_t cursor_count, steps_left;
};

struct memory_cursor {
    struct row_cursor cursor;
    size_t at, end;
    struct buf key, value; /* copies, so that a caller which keeps old bytes reads wrong ones */
};

static struct memory_source *source_of(struct row_source *source)
{
    return (struct memory_source *)source;
}

static struct row_cursor *new_cursor(struct row_source *source)
{
    struct memory_cursor *own = mem_zero(sizeof(*own));
    own->cursor.source = source;
    source_of(source)->cursor_count++;
    return &own->cursor;
}

static void free_cursor(struct row_cursor *cursor)
{
    struct memory_cursor *own = (struct memory_cursor *)cursor;
    source_of(cursor->source)->cursor_count--;
    buf_free(&own->key);
    buf_free(&own->value);
    mem_free(own);
}

static void seek(struct row_cursor *cursor, struct bytes from, struct bytes to)
{
    struct memory_cursor *own = (struct memory_cursor *)cursor;
    const struct row_map *map = &source_of(cursor->source)->map;
    own->at = row_map_seek(map, from);
    own->end = to.size == 0 ? map->count : row_map_seek(map, to);
}

static enum row_step next(struct row_cursor *cursor, struct bytes *key, struct bytes *value)
{
    struct memory_cursor *own = (struct memory_cursor *)cursor;
    struct memory_source *source = source_of(cursor->source);
    if (source->steps_left == 0)
        return ROW_STEP_FAILED;
    source->steps_left--;
    if (own->at >= own->end)
        return ROW_STEP_END;
    const struct row_map_item *item = &source->map.items[own->at++];
    buf_clear(&own->key);
    buf_clear(&own->value);
    buf_append(&own->key, buf_bytes(&item->key));
    buf_append(&own->value, buf_bytes(&item->value));
    *key = buf_bytes(&own->key);
    *value = buf_bytes(&own->value);
    return ROW_STEP_ROW;
}

static const char *error_text(const struct row_source *source)
{
    (void)source;
    return "the test lets this read fail";
}

struct row_source *rows_in_memory_new(void)
{
    static const struct row_source_ops ops = {new_cursor, free_cursor, seek, next, error_text};
    struct memory_source *own = mem_zero(sizeof(*own));
    own->source.ops = &ops;
    own->steps_left = SIZE_MAX;
    return &own->source;
}

void rows_in_memory_free(struct row_source *source)
{
    ASSERT(source_of(source)->cursor_count == 0);
    row_map_free(&source_of(source)->map);
    mem_free(source);
}

void rows_in_memory_apply(struct row_source *source, struct bytes rows)
{
    ASSERT(source_of(source)->cursor_count == 0);
    row_map_fold(&source_of(source)->map, rows);
}

void rows_in_memory_fail_after(struct row_source *source, size_t steps)
{
    source_of(source)->steps_left = steps;
}

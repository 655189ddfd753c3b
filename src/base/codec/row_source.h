/* A row source is a sorted map of rows that does not change: the rows of one shard at one time
 * (fsm/store/FORMAT.md). A cut provides one for each shard of a running node (ops/cut/cut.h), and
 * ops/dataset/dataset.h reads keys and values from any source.
 *
 * All functions except row_cursor_free may block, so a server calls them only on helper threads.
 * Only one thread at a time may use a source and its cursors. A source may have rows of deleted
 * values and keyspaces that are not swept yet. It has no V rows and no S rows. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

enum row_step {
    ROW_STEP_ROW,
    ROW_STEP_END,    /* the range has no more rows */
    ROW_STEP_FAILED, /* row_source_error has the reason; all later steps fail, too */
};

/* The struct of each implementation begins with these structs. */
struct row_source {
    const struct row_source_ops *ops;
};
struct row_cursor {
    struct row_source *source;
};

/* The functions below have the contracts. */
struct row_source_ops {
    struct row_cursor *(*cursor_new)(struct row_source *source);
    void (*cursor_free)(struct row_cursor *cursor);
    void (*seek)(struct row_cursor *cursor, struct bytes from, struct bytes to);
    enum row_step (*next)(struct row_cursor *cursor, struct bytes *key, struct bytes *value);
    const char *(*error)(const struct row_source *source);
};

/* Creates a cursor, which must be freed before its source. A source may have several cursors. Call
 * row_cursor_seek before the first row_cursor_next. */
static inline struct row_cursor *row_cursor_new(struct row_source *source)
{
    return source->ops->cursor_new(source);
}

static inline void row_cursor_free(struct row_cursor *cursor) /* NULL is legal */
{
    if (cursor != NULL)
        cursor->source->ops->cursor_free(cursor);
}

/* Lets the cursor return the rows with from <= key < to. to empty: no upper bound. Copies both. */
static inline void row_cursor_seek(struct row_cursor *cursor, struct bytes from, struct bytes to)
{
    cursor->source->ops->seek(cursor, from, to);
}

/* Returns the next row in key order, with its complete value. The bytes are valid until the next
 * call for this cursor, and with a cut at most until the end of the job. */
MUST_USE static inline enum row_step row_cursor_next(struct row_cursor *cursor, struct bytes *key,
                                                     struct bytes *value)
{
    return cursor->source->ops->next(cursor, key, value);
}

/* Appends the value of the row with this key. ROW_STEP_END: there is no such row. */
MUST_USE enum row_step row_source_find(struct row_source *source, struct bytes key,
                                       struct buf *value);

/* Returns why a step has failed. The text is valid as long as the source. */
static inline const char *row_source_error(const struct row_source *source)
{
    return source->ops->error(source);
}

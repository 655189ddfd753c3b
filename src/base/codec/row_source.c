#include "base/codec/row_source.h"

enum row_step row_source_find(struct row_source *source, struct bytes key, struct buf *value)
{
    struct row_cursor *cursor = row_cursor_new(source);
    struct buf to = {0};
    struct bytes found_key, found_value;
    buf_append(&to, key);
    buf_append_u8(&to, 0);
    row_cursor_seek(cursor, key, buf_bytes(&to));
    enum row_step step = row_cursor_next(cursor, &found_key, &found_value);
    if (step == ROW_STEP_ROW)
        buf_append(value, found_value);
    row_cursor_free(cursor);
    buf_free(&to);
    return step;
}

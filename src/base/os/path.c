#include "base/os/path.h"

#include <string.h>

#include "base/util/assert.h"

const char *path_join(struct buf *path, const char *dir, const char *name)
{
    buf_clear(path);
    buf_printf(path, "%s/%s", dir, name);
    buf_append_u8(path, 0);
    return (const char *)path->data;
}

char *path_new(const char *dir, const char *name)
{
    struct buf path = {0};
    (void)path_join(&path, dir, name);
    return (char *)path.data;
}

const char *path_next_name(const struct buf *names, const char *previous)
{
    ASSERT(names->size == 0 || names->data[names->size - 1] == 0); /* strlen relies on this */
    const char *first = (const char *)names->data;
    size_t at = previous == NULL ? 0 : (size_t)(previous - first) + strlen(previous) + 1;
    return at < names->size ? first + at : NULL;
}

/* Paths, and lists of names such as the result of list_dir (base/os/disk.h). No function uses a
 * disk. */
#pragma once

#include "base/util/buf.h"

/* Replaces the content of `path` by "DIR/NAME" and a 0 byte. The result is valid until `path`
 * changes. Neither argument may point into `path`. */
const char *path_join(struct buf *path, const char *dir, const char *name);

/* Returns "DIR/NAME". The caller frees it with mem_free. */
char *path_new(const char *dir, const char *name);

/* `names` has names that each end with a 0 byte. Returns the name after `previous`, or the first
 * name if `previous` is NULL. Returns NULL at the end. */
const char *path_next_name(const struct buf *names, const char *previous);

/* Configuration files: read completely, found by pattern, replaced atomically. All functions may
 * block, so they are used only at the start and for commands of operators. On false, errno has the
 * reason. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

enum { TEXT_FILE_MAX = 64 << 20 }; /* a larger file is refused with EFBIG */

/* Appends the content of a regular file or a pipe; a directory is refused with EISDIR, and any
 * other kind of file with EINVAL. On false, out may contain a part of the content. */
MUST_USE bool text_file_read(const char *path, struct buf *out);
MUST_USE bool text_file_read_stdin(struct buf *out);

/* Replaces a file atomically: after a crash it has either the old or the new content. Keeps the
 * permissions. If path is a symbolic link, the file that it points to is replaced. The file must
 * exist. */
MUST_USE bool text_file_replace(const char *path, struct bytes content);

/* Returns the absolute path without symbolic links, allocated with mem_alloc; NULL, with errno set,
 * on an error. */
MUST_USE char *text_file_real_path(const char *path);

/* Appends the paths that match a shell pattern, sorted, each with a 0 byte; nothing if none
 * match. */
void text_file_find_matches(const char *pattern, struct buf *paths);

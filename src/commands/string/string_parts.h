/* Reads parts of a string for RUN_PARTS commands. The string is in memory or paged, so these
 * functions may cause page faults (data/paged/paged.h). If a fault fails, the call is aborted and
 * its reply is discarded. */
#pragma once

#include "commands/core/call.h"

/* Copies `size` bytes from `from` on. Bytes after the end of the string are zeros, and so are all
 * bytes if string is NULL. */
void string_copy_part(const struct object *string, size_t from, size_t size, uint8_t *out);

/* Replies the bytes [from, to) as a bulk string. REQUIRES: from < to <= string_size. */
void string_reply_part(struct call *c, const struct object *string, size_t from, size_t to);

/* Returns the first bytes of [from, to): at least one, unless a fault has failed. They are valid
 * until the next call, so a command can examine more bytes than fit into memory. `scratch` is that
 * of string_value. REQUIRES: from < to <= string_size. */
struct bytes string_scan_part(const struct object *string, size_t from, size_t to, char *scratch);

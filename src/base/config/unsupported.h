/* Directives of Redis 7.2 that Quoin does not support and that would be dangerous to ignore, such
 * as those for access control and replication. They are refused with any value. */
#pragma once

#include "base/util/bytes.h"

struct config_unsupported {
    const char *name;
    const char *value; /* what CONFIG GET returns; NULL: CONFIG GET does not list it */
    const char *why;   /* "not supported: …" */
};

const struct config_unsupported *config_unsupported_directives(size_t *count);

/* Finds a directive by name, ignoring case. NULL if there is none. */
const struct config_unsupported *config_find_unsupported(struct bytes name);

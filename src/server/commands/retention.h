/* The directives that decide which data are deleted or out of reach, such as maxmemory-policy,
 * once-ttl and databases. If each leader used its own configuration file, one wrong file would
 * delete data as soon as its node leads. So the members store their values in the catalog
 * (settings.h), and all of them use the values that keep most data. Pure functions.
 *
 * These functions use only the fields of those directives in a struct config. None of them is
 * allocated, so the struct may begin as all zero, and needs no config_fini. */
#pragma once

#include "base/config/directive.h"

enum { RETENTION_COUNT = 9 };

/* REQUIRES: position < RETENTION_COUNT. */
const struct config_directive *retention_directive(size_t position);

/* Appends the data of a catalog entry (fsm/store/FORMAT.md). */
void retention_append(struct buf *out, const struct config *config);
/* Accepts any bytes (L11). A directive without a valid line gets its default. */
void retention_parse(struct bytes data, struct config *out);

/* Sets the values that files[0] uses beside the other files. They delete nothing that any of the
 * files would keep. If all files are equal, these are their values. REQUIRES: count > 0. */
void retention_combine(const struct config *files, size_t count, struct config *out);

/* Returns a directive whose values differ so that some file cannot have its effect, or NULL. */
const struct config_directive *retention_find_conflict(const struct config *files, size_t count);

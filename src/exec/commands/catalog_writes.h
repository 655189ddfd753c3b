/* The execution of catalog writes (exec/catalog/writer.h). */
#pragma once

#include "exec/state/request.h"

struct exec;

/* Returns the command for a catalog write (exec/catalog/writer.h) or a batch of an upstream, or
 * NULL.
 */
const struct command *catalog_writes_find_command(struct bytes name);

/* ---- for exec/ ---- */

/* On a node without an origin node: writes the submitted changes to the open entry of shard 0, if
 * this is possible now. To be called in each turn, before the entries are proposed. */
void catalog_writes_execute_own(struct exec *exec);

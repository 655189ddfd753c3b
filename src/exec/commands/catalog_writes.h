/* The execution of catalog writes (exec/catalog/writer.h). */
#pragma once

#include "commands/core/command.h"

/* Returns the command for a catalog write or a batch of an upstream, or NULL. */
const struct command *catalog_writes_find_command(struct bytes name);

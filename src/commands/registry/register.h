/* Registers the commands of commands/ and of its sub-folders. */
#pragma once

#include "commands/core/command.h"

/* Adds the commands of all data types (data/value/registry.h), the generic commands and COMMAND. */
void command_table_add_all(struct command_table *table);

/* Returns the command with this name among the steps of all services, or NULL. */
const struct command *command_find_service_step(struct bytes name);

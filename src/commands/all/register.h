/* Registers the commands of commands/ and of its sub-folders. */
#pragma once

#include "commands/command.h"

/* Adds the commands of all data types (types/registry.h), the generic commands and COMMAND. */
void command_table_add_all(struct command_table *table);

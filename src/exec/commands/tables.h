/* Command tables of the commands that exec implements. An empty element ends each table. */
#pragma once

#include "commands/core/command.h"

extern const struct command exec_keys_commands[];
extern const struct command exec_flush_commands[];
extern const struct command exec_migrate_commands[];
extern const struct command exec_script_commands[];
extern const struct command exec_debug_commands[];

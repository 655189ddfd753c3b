/* The list of the server's command tables. */
#pragma once

#include "commands/core/command.h"

struct command_logs;
struct config_context;
struct server_owner;

/* The tables whose files have no header of their own. */
extern const struct command hotkeys_commands[];
extern const struct command latency_commands[];
extern const struct command once_commands[];
extern const struct command readonly_commands[];
extern const struct command script_commands[];
extern const struct command server_commands[];
extern const struct command slowlog_commands[];
extern const struct command transaction_commands[];

/* Adds the commands of this folder. The other arguments are their contexts (call_context). */
void server_commands_add(struct command_table *table, struct config_context *config,
                         struct command_logs *logs, struct server_owner *owner);

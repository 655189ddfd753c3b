#include "server/commands/register.h"

#include "server/commands/acl_commands.h"
#include "server/commands/client_commands.h"
#include "server/commands/config_commands.h"
#include "server/commands/connection_commands.h"
#include "server/commands/function_commands.h"
#include "server/commands/pubsub_commands.h"

void server_commands_add(struct command_table *table, struct config_context *config,
                         struct command_logs *logs, struct server_owner *owner)
{
    command_table_add(table, connection_commands, owner);
    command_table_add(table, transaction_commands, NULL);
    command_table_add(table, once_commands, NULL);
    command_table_add(table, client_commands, NULL);
    command_table_add(table, config_commands, config);
    command_table_add(table, slowlog_commands, logs);
    command_table_add(table, latency_commands, logs);
    command_table_add(table, hotkeys_commands, NULL);
    command_table_add(table, function_commands, NULL);
    command_table_add(table, script_commands, NULL);
    command_table_add(table, server_commands, NULL);
    command_table_add(table, pubsub_commands, NULL);
    command_table_add(table, acl_commands, owner);
    command_table_add(table, access_key_commands, NULL);
    command_table_add(table, readonly_commands, NULL);
}

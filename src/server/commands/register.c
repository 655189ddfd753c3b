/* The list of the server's command tables. */
#include "server/commands/acl_commands.h"
#include "server/commands/server_commands.h"
#include "server/commands/client_commands.h"
#include "server/commands/config_commands.h"
#include "server/commands/connection_commands.h"
#include "server/commands/readonly_commands.h"
#include "server/server.h"
#include "server/commands/once_commands.h"
#include "server/commands/pubsub_commands.h"
#include "server/commands/function_commands.h"
#include "server/commands/latency_commands.h"
#include "server/commands/script_commands.h"
#include "server/commands/slowlog_commands.h"
#include "server/commands/transaction_commands.h"

void server_register_commands(struct command_table *table)
{
    command_table_add(table, connection_commands, NULL);
    command_table_add(table, transaction_commands, NULL);
    command_table_add(table, once_commands, NULL);
    command_table_add(table, client_commands, NULL);
    command_table_add(table, config_commands, NULL);
    command_table_add(table, slowlog_commands, NULL);
    command_table_add(table, latency_commands, NULL);
    command_table_add(table, function_commands, NULL);
    command_table_add(table, script_commands, NULL);
    command_table_add(table, server_commands, NULL);
    command_table_add(table, pubsub_commands, NULL);
    command_table_add(table, acl_commands, NULL);
    command_table_add(table, readonly_commands, NULL);
}

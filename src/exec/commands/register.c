#include "exec/commands/register.h"

#include "exec/commands/tables.h"

void exec_register_commands(struct command_table *table)
{
    command_table_add(table, exec_keys_commands, NULL);
    command_table_add(table, exec_flush_commands, NULL);
    command_table_add(table, exec_migrate_commands, NULL);
    command_table_add(table, exec_script_commands, NULL);
    command_table_add(table, exec_debug_commands, NULL);
}

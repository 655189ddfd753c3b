#include "exec/exec.h"
#include "exec/commands/tables.h"

void exec_register_commands(struct command_table *table)
{
    command_table_add(table, exec_keys_commands);
    command_table_add(table, exec_flush_commands);
    command_table_add(table, exec_migrate_commands);
    command_table_add(table, exec_script_commands);
    command_table_add(table, exec_debug_commands);
}

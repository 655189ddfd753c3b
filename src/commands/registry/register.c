#include "commands/registry/register.h"

#define ADD_COMMANDS(rows) command_table_add(table, rows, NULL);

void command_table_add_all(struct command_table *table)
{
    command_table_add(table, generic_commands, NULL);
    command_table_add(table, generic_value_commands, NULL);
    command_table_add(table, introspection_commands, NULL);
    DATA_TYPES(DATA_SKIP, DATA_SKIP, ADD_COMMANDS)
}

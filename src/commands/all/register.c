/* The list of all command families. */
#include "base/assert.h"
#include "commands/command.h"

void command_table_add_all(struct command_table *table)
{
    static const struct command *const families[] = {
        string_commands,        set_commands,    zset_commands,    zset_algebra_commands,
        list_commands,          stream_commands, bitmap_commands,  geo_commands,
        hyperloglog_commands,   hash_commands,   generic_commands, generic_value_commands,
        introspection_commands,
    };
    for (size_t i = 0; i < COUNT_OF(families); i++)
        command_table_add(table, families[i], NULL);
}

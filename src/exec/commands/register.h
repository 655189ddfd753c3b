/* Registers the commands of this folder. */
#pragma once

struct command_table;

/* Adds the commands that exec implements itself because they use several shards or can be
 * suspended: KEYS, SCAN, RANDOMKEY, DBSIZE, FLUSHDB, FLUSHALL, SWAPDB, MIGRATE, EVAL and DEBUG. */
void exec_register_commands(struct command_table *table);

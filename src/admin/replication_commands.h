/* The commands with which Redis replicates: REPLICAOF, SLAVEOF, FAILOVER, SYNC, PSYNC, REPLCONF. */
#pragma once

#include "commands/command.h"

extern const struct command replication_commands[];

/* ROLE, FAILOVER, and the other commands with which Redis replicates. */
#pragma once

#include "commands/command.h"

extern const struct command replication_commands[]; /* The context is the struct cluster_state. */

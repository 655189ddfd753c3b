/* ROLE and FAILOVER. */
#pragma once

#include "commands/core/command.h"

extern const struct command replication_commands[]; /* The context is the struct cluster_state. */

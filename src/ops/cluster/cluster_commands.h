/* The command CLUSTER, which clients of the Redis Cluster protocol use. */
#pragma once

#include "commands/core/command.h"

extern const struct command cluster_commands[]; /* The context is the struct cluster_state. */

/* The commands REPLICAOF and SLAVEOF. Their context is the struct cluster_state. */
#pragma once

#include "commands/core/command.h"
#include "ops/cluster/cluster_state.h"

extern const struct command replicaof_commands[];

/* Returns whether the address is known to be that of a node of this cluster, which would apply its
 * own changes again and again. Host names are not resolved. */
bool replicaof_names_member(const struct cluster_state *cluster, const char *host, uint16_t port);

#define REPLICAOF_NAMES_MEMBER "the master is a node of this cluster"

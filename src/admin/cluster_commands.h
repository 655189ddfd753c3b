/* CLUSTER, READONLY, READWRITE and ASKING, which clients of the Redis Cluster protocol use; and
 * RAFT, with which operators manage the members. */
#pragma once

#include "commands/command.h"
#include "server/admin.h"

extern const struct command cluster_commands[];
extern const struct command raft_commands[];

/* Lets the node execute the command (server/admin.h). */
void admin_execute(struct call *c, enum admin_request what);

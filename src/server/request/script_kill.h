/* SCRIPT KILL and FUNCTION KILL for the whole cluster. A script may run on any node: on the leader
 * of its shard, or on a replica. So the node of the client ends its own scripts, sends the command
 * to all linked nodes, and combines their results. net/PEER.md has the format. */
#pragma once

#include "base/list.h"
#include "commands/call.h"
#include "rpc/rpc.h"

struct requests;

struct script_kills {
    struct rpc *rpc;
    uint64_t last_number;
    struct list waiting; /* struct script_kill */
};

/* Registers RPC_KILL. */
void script_kills_init(struct requests *requests, struct rpc *rpc);

/* Implements both commands. In a transaction, the reply has only the result of this node. */
void script_kill_execute(struct call *c, bool is_function);

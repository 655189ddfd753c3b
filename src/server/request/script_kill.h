/* SCRIPT KILL and FUNCTION KILL for the whole cluster. A script may run on any node: on the leader
 * of its shard, or on a replica. So the node of the client ends its own scripts, sends the command
 * to all linked nodes, and combines their results. base/net/PEER.md has the format. */
#pragma once

#include "commands/core/call.h"
#include "raft/rpc/queries.h"

struct exec;
struct origin;

struct script_kills {
    struct exec *exec;
    struct origin *origin; /* NULL: requests are not forwarded */
    struct queries queries;
};

/* Both functions borrow their arguments. script_kills_init registers RPC_KILL; rpc may be NULL. */
void script_kills_init(struct script_kills *kills, struct exec *exec, struct rpc *rpc);
void script_kills_set_origin(struct script_kills *kills, struct origin *origin);

/* Implements both commands. In a transaction, the reply has only the result of this node. */
void script_kill_execute(struct script_kills *kills, struct call *c, bool is_function);

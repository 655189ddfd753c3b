/* SCRIPT KILL and FUNCTION KILL for the whole cluster. A script may run on any node: on the leader
 * of its shard, or on a replica. So the node of the client ends its own scripts, sends the command
 * to all linked nodes, and combines their results. net/PEER.md has the format. */
#pragma once

#include "base/list.h"
#include "commands/call.h"
#include "server/frontend.h"

struct script_kill; /* one command that waits for the answers of other nodes */

struct script_kills {
    struct rpc *rpc;
    uint64_t last_number;
    struct list waiting; /* struct script_kill */
};

/* Registers RPC_KILL. */
void script_kills_init(struct server *server, struct rpc *rpc);

/* Implements both commands. In a transaction, the reply has only the result of this node. */
void script_kill_execute(struct call *c, bool is_function);

/* Returns whether all nodes that are still linked have answered. */
bool script_kill_is_answered(const struct server *server, const struct script_kill *kill);
/* Returns whether a node has ended a script. */
bool script_kill_has_succeeded(const struct script_kill *kill);
/* Returns the error for the client, according to the answers so far; NULL: the reply is OK. */
const char *script_kill_error(const struct server *server, const struct script_kill *kill);
void script_kill_free(struct script_kill *kill);

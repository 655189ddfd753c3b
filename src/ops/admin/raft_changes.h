/* The subcommands of RAFT that change members and leaders. Their context is the struct admin. */
#pragma once

#include "commands/core/call.h"
#include "ops/cluster/cluster_state.h"

void raft_add_command(struct call *c);
void raft_remove_command(struct call *c);
void raft_promote_command(struct call *c);
void raft_transfer_command(struct call *c);
void raft_grow_command(struct call *c);
void raft_split_command(struct call *c);

/* Transfers the leadership of all shards that this node leads to the node `to`. Replies with an
 * error only if no transfer could begin. If this node leads no shard, the leader of shard 0
 * executes the command. */
void raft_transfer_leaderships(const struct cluster_state *cluster, struct call *c, uint64_t to);

/* Returns whether this node leads the shard. If not, the command has been forwarded to the leader,
 * or has an error reply, and its function must return. */
bool raft_runs_here(const struct cluster_state *cluster, struct call *c, uint32_t shard);

/* Parses the argument `at` as a valid shard number. Returns false after an error reply. */
bool raft_parse_shard(const struct cluster_state *cluster, struct call *c, int at, uint32_t *id);

/* Returns false, after an error reply, if the subcommand has too many arguments. The command table
 * has only the minimum number. */
bool raft_check_argument_count(struct call *c, int argc_max);

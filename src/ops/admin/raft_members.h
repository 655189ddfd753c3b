/* The members of the cluster as this node sees them, and RAFT MEMBERS. */
#pragma once

#include "commands/core/call.h"
#include "ops/cluster/cluster_state.h"
#include "raft/rpc/rpc.h"

enum { MEMBER_STATES_MAX = RPC_NODES_MAX }; /* Further nodes could not be linked. */

struct member_state {
    struct member member;
    const char *role;  /* "voter", "learner", "leaving" or "joining" */
    uint32_t leads;    /* number of shards */
    uint16_t version;  /* the newest one that its program knows; 0: there is no link */
    bool is_linked;    /* All channels are connected, or the member is this node. */
    int64_t silent_ms; /* the time since its last message; -1: there was none */
    char link_error[PEERS_ERROR_SIZE]; /* why there is no link, or "" */
};

/* Writes the members of shard 0, then nodes that are still being removed from other shards, then
 * nodes that are joining. Returns their number. O(shards). */
size_t raft_describe_members(const struct cluster_state *cluster,
                             struct member_state out[static MEMBER_STATES_MAX]);

void raft_members_command(struct call *c); /* the context is the struct admin */

/* ReadIndex: replicas request the commit index of their leader (exec/replica/freshness.h). The
 * leader answers only after it has confirmed its leadership (L9), by its lease or by a heartbeat
 * round. Otherwise a former leader could report an old index.
 *
 *   request  shard:le32 round:le64
 *   answer   shard:le32 round:le64 commit:le64; commit 0: this node does not lead the shard
 *
 * `round` is a time of the replica's clock, which the leader only returns.
 * A request without a useful answer is repeated by exec/ as a new round. */
#pragma once

#include "base/config/config.h"
#include "base/util/turn_time.h"
#include "raft/group/replicas.h"
#include "raft/rpc/rpc.h"

struct exec;
struct health;

struct read_index_options { /* all pointers are borrowed */
    struct rpc *rpc;
    const struct config *config;
    const struct turn_time *now; /* the time of the current turn */
    const struct replicas *replicas;
    struct exec *exec;
    const struct health *health;
    uint64_t node_id;
};

struct read_index;

struct read_index *read_index_new(const struct read_index_options *options);
void read_index_free(struct read_index *reads); /* NULL is legal */

/* Sends the requests of this node, and the answers to other nodes. Call this in each turn. */
void read_index_exchange(struct read_index *reads);

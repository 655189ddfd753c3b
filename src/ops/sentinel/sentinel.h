/* Answers the discovery commands of Redis Sentinel on sentinel-port, so that clients which are
 * configured for Sentinel find a node that can serve. See README.md.
 *
 * A node without sentinel-port has no such component, so each function accepts NULL. */
#pragma once

#include "ops/cluster/cluster_state.h"
#include "raft/rpc/rpc.h"
#include "server/server.h"

struct sentinel;

/* Returns false if the directives cannot work; *error then has the directive and the reason. */
MUST_USE bool sentinel_check_config(const struct config *config, struct buf *error);

/* Returns NULL without sentinel-port. Copies *cluster, and borrows the rest. To be called before
 * the first turn. rpc NULL: there are no other nodes. */
struct sentinel *sentinel_new(const struct cluster_state *cluster, struct server *server,
                              struct rpc *rpc, uint64_t seed);
void sentinel_free(struct sentinel *sentinel); /* after the server */

/* Returns the value for cluster_state.named_master, which is valid until sentinel_free. */
const struct member *sentinel_named_master(const struct sentinel *sentinel);

/* To be called in each turn, after the input of other nodes and before requests are executed. */
void sentinel_update(struct sentinel *sentinel, bool is_stopping);

/* Returns whether a node that stops may close its clients: the other nodes do not name it any more,
 * and its subscribers have received the new master. True at the latest after a second. */
bool sentinel_has_handed_over(const struct sentinel *sentinel);

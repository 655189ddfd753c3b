/* Which node leads a shard, as far as this node knows. exec/internal.h has exec_leads, which
 * returns whether this node leads. */
#pragma once

#include "exec/internal.h"

/* Returns whether requests should wait because no leader is known. Either an election is probably
 * active, or this node is the only member and will soon lead. */
bool exec_waits_for_leader(const struct exec_shard *es);

/* Returns a redirect to the leader of the shard for this slot. With slot -1, uses the first slot of
 * the shard. */
struct exec_redirect exec_get_leader_redirect(const struct exec_shard *es, int slot);

/* Returns the redirect of a request that uses all shards, if this node does not lead the shard
 * `es`. A server that forwards requests sends it to the leader of each shard. */
struct exec_redirect exec_get_redirect_to_all(const struct exec_shard *es,
                                              const struct request *request);

/* Returns whether this node leads no shard. O(shards). */
bool exec_leads_no_shard(const struct exec *exec);

/* Returns whether this node leads the shard with fewer followers than min-replicas-to-write. */
bool exec_lacks_replicas(const struct exec_shard *es);

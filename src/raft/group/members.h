/* A query for the reports of operators. shard.h has the member lists themselves. */
#pragma once

#include "raft/group/shard.h"

/* True if this node leads the shard, and has proposed to promote the member by an entry that is not
 * committed yet. No other node may have this entry, so the old quorum may still be needed if this
 * node fails. O(log entries in memory) while a change of members is not committed. */
bool shard_is_promoting(const struct shard *shard, uint64_t node);

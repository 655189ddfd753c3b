/* Handles the output of a shard's Raft core as a node does. For tests of a shard without peers. */
#pragma once

#include "base/util/assert.h"
#include "raft/group/shard.h"

static inline void collect(struct shard *shard, uint64_t boot_us)
{
    struct raft_ready ready;
    while (shard_next_raft_output(shard, boot_us, &ready)) {
        ASSERT(ready.message_count == 0 && ready.install_count == 0 && ready.offer.from == 0);
        shard_write_raft_output(shard, &ready);
    }
}

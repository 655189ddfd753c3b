/* Requests flushes for BGREWRITEAOF and RAFT SNAPSHOT: the applied rows are written to LevelDB and
 * the logged flushed indexes rise, so that compaction shortens the log. The node starts these
 * flushes in its turns (flusher_needs_flush). */
#pragma once

#include "ops/cluster/cluster_state.h"

struct flusher {
    const struct cluster_state *cluster;
    /* For each shard, the index that its logged flushed index must reach; 0: none. */
    uint64_t *flushed_wanted;
};

void flusher_init(struct flusher *flusher, const struct cluster_state *cluster); /* borrows it */
void flusher_fini(struct flusher *flusher);

/* Request a flush of the changes that are applied now. They do not block. */
void flusher_flush_shard(struct flusher *flusher, uint32_t shard);
void flusher_flush_all(struct flusher *flusher);

/* Returns whether a request waits for a flush of the shard. Call it in each turn for each shard: it
 * also notices that the logged flushed index of the shard has risen. */
bool flusher_needs_flush(struct flusher *flusher, uint32_t shard);

bool flusher_is_active(const struct flusher *flusher);

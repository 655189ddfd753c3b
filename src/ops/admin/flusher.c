#include "ops/admin/flusher.h"

#include "base/util/stable_array.h"
#include "raft/group/active_set.h"

void flusher_init(struct flusher *flusher, const struct cluster_state *cluster)
{
    *flusher = (struct flusher){
        .cluster = cluster, .flushed_wanted = stable_array_new(SHARD_SET_MAX, sizeof(uint64_t))};
}

void flusher_fini(struct flusher *flusher)
{
    stable_array_free(flusher->flushed_wanted);
}

void flusher_flush_shard(struct flusher *flusher, uint32_t shard)
{
    flusher->flushed_wanted[shard] = shard_applied_index(cluster_shard(flusher->cluster, shard));
    shard_request_turn(cluster_shard(flusher->cluster, shard));
}

void flusher_flush_all(struct flusher *flusher)
{
    for (uint32_t id = 0; id < flusher->cluster->replicas->shard_count; id++)
        flusher_flush_shard(flusher, id);
}

bool flusher_needs_flush(struct flusher *flusher, uint32_t shard)
{
    uint64_t *wanted = &flusher->flushed_wanted[shard];
    if (*wanted == 0)
        return false;
    /* Otherwise the logged flushed index could never reach the index, and the shard would flush all
     * the time. */
    ASSERT(*wanted <= shard_applied_index(cluster_shard(flusher->cluster, shard)));
    if (shard_status(cluster_shard(flusher->cluster, shard)).logged_flushed >= *wanted)
        *wanted = 0;
    return *wanted != 0;
}

bool flusher_is_active(const struct flusher *flusher)
{
    for (uint32_t id = 0; id < flusher->cluster->replicas->shard_count; id++) {
        if (flusher->flushed_wanted[id] != 0)
            return true;
    }
    return false;
}

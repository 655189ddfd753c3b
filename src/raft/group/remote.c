#include "raft/group/remote.h"

#include "base/util/mem.h"
#include "raft/group/internal.h"

void shard_free_announcement(struct shard *shard)
{
    if (shard->announced == NULL)
        return;
    buf_free(&shard->announced->encoded_members);
    buf_free(&shard->announced->lineage);
    mem_free(shard->announced);
}

bool shard_is_placed(const struct shard *shard)
{
    return shard->announced != NULL;
}

bool shard_is_excluded(const struct shard *shard)
{
    const struct shard_announced *announced = shard->announced;
    return announced != NULL && announced->lacks_this_node &&
           raft_may_leave_at(shard->raft, announced->position.applied_index,
                             announced->position.applied_term);
}

bool shard_is_remote(const struct shard *shard)
{
    return shard->announced != NULL && (shard->has_lost_rows || shard_is_excluded(shard));
}

/* The wake-ups of active_set.h. All files of this folder call them, so they call none of these. */
#include "raft/group/internal.h"

void shard_request_turn(struct shard *shard)
{
    if (shard->active_set == NULL)
        return;
    active_set_activate(shard->active_set, shard->id);
    shard_set_add(&shard->active_set->requested, shard->id);
}

void active_set_request_turn_of_all(struct active_set *active_set)
{
    if (active_set == NULL)
        return;
    REPLICAS_FOR_EACH(active_set->replicas, id)
        shard_request_turn(replicas_get(active_set->replicas, id));
}

void shard_note_core_input(struct shard *shard)
{
    if (shard->active_set == NULL)
        return;
    shard_set_add(&shard->active_set->ticking, shard->id);
    if (raft_applied_index(shard->raft) < raft_commit_index(shard->raft))
        active_set_activate(shard->active_set, shard->id);
}

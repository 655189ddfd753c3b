/* The wake-ups of agenda.h. All files of this folder call them, so they call none of these. */
#include "raft/group/internal.h"

void shard_request_turn(struct shard *shard)
{
    if (shard->agenda == NULL)
        return;
    agenda_activate(shard->agenda, shard->id);
    shard_set_add(&shard->agenda->requested, shard->id);
}

void agenda_request_turn_of_all(struct agenda *agenda)
{
    if (agenda == NULL)
        return;
    REPLICAS_FOR_EACH(agenda->replicas, id)
        shard_request_turn(replicas_get(agenda->replicas, id));
}

void shard_note_core_input(struct shard *shard)
{
    if (shard->agenda == NULL)
        return;
    shard_set_add(&shard->agenda->ticking, shard->id);
    if (raft_applied_index(shard->raft) < raft_commit_index(shard->raft))
        agenda_activate(shard->agenda, shard->id);
}

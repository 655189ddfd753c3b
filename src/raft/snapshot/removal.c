/* Deletes a replica that has moved to another node (raft/group/remote.h). To the shard, this is a
 * snapshot without rows, so snapshot_receive.c takes the remaining steps: it waits for the jobs of
 * the store, resets the log, and deletes the files when the reset is durable.
 *
 * A start between the last two steps finds rows that are older than the log, so they count as lost.
 * The next announcement then begins the deletion again. */
#include "base/util/mutants.h"
#include "raft/group/remote.h"
#include "raft/snapshot/internal.h"

void snapshots_delete_replica(struct snapshots *snapshots, uint32_t id)
{
    struct shard *shard = shard_at(snapshots, id);
    struct receiving *receiving = &snapshots->receiving[id];
    ASSERT(shard_has_surplus_replica(shard));
    if (receiving->state != RECEIVING_NONE)
        return;
    *receiving = (struct receiving){
        .state = RECEIVING_PUBLISHED,
        .node = shard_own_node_id(shard),
        .meta = shard_announced_position(shard),
        .is_complete = true,
        .is_removal = true,
    };
    if (NODE_MUTANT(moves_forget_position) && !shard_has_lost_rows(shard))
        receiving->meta = shard_applied_position(shard);
    receiving_copy_position(receiving);
    shard_import_nothing(shard, &receiving->import, &receiving->meta);
    shard_set_frozen(shard, true);
}

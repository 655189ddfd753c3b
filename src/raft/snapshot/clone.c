/* Gives the child of a split its first rows. To the child, a clone of the local parent is a
 * snapshot whose last entry is the split entry, so snapshot_receive.c publishes it (L5). SPLITS.md
 * has the steps. */
#include "base/util/mutants.h"
#include "raft/group/active_set.h"
#include "raft/group/split.h"
#include "raft/snapshot/internal.h"

enum { RETRY_US = 1000000 }; /* after a clone has failed, as on a full disk */

static void begin_clone(struct snapshots *snapshots, struct shard *parent, uint32_t child)
{
    struct receiving *receiving = &snapshots->receiving[child];
    *receiving = (struct receiving){
        .state = RECEIVING_OPENING,
        .node = shard_own_node_id(parent),
        .meta = shard_flushed_position(parent),
        .is_complete = true,
        .is_clone = true,
        .campaigns = shard_last_leader(parent) == shard_own_node_id(parent) ||
                     shard_members(parent)->count == 1,
        .begun_us = snapshots->now_us,
    };
    receiving_copy_position(receiving);
    snapshots->clone_due_us = snapshots->now_us + RETRY_US;
    snapshots->last_cloned = child;
    snapshots->awaits_appends = true;
    log_write(snapshots->options.log, LOG_LEVEL_NOTICE,
              "Shard %u: cloning the rows of shard %u as of index %llu", child, shard_id(parent),
              (unsigned long long)receiving->meta.applied_index);
    shard_import_clone(shard_at(snapshots, child), &receiving->import, parent,
                       snapshots->options.child_keeps, snapshots->options.store_worker);
    if (NODE_MUTANT(splits_flush_before_clone))
        shard_release_split(parent);
}

/* The first offer after a clone may be the answer to a report from before it. If the leader cannot
 * send its log instead, it makes another offer. */
bool clone_refuses_offer(struct snapshots *snapshots, uint32_t id)
{
    const struct shard *shard = shard_at(snapshots, id);
    if (shard_awaits_clone(snapshots->options.replicas, id))
        return true;
    if (id != snapshots->last_cloned || !snapshots->awaits_appends || shard_has_lost_rows(shard))
        return false;
    snapshots->awaits_appends = false;
    return shard_last_index(shard) == shard_flushed_position(shard).installed_index;
}

void clone_step(struct snapshots *snapshots, uint32_t id)
{
    struct shard *parent = shard_at(snapshots, id);
    struct shard *child = shard_find_child(snapshots->options.replicas, parent);
    if (child == NULL)
        return;
    shard_request_turn(parent);
    /* A child with a log has had rows. If it has lost them, the clone may be too old. */
    if (shard_last_index(child) > 0) {
        shard_release_split(parent);
        return;
    }
    struct receiving *receiving = &snapshots->receiving[shard_id(child)];
    if (receiving->state != RECEIVING_NONE) {
        receiving->is_stopped |= !receiving->is_complete; /* The clone is faster than a transfer. */
        return;
    }
    bool is_due =
        snapshots->last_cloned != shard_id(child) || snapshots->now_us >= snapshots->clone_due_us;
    /* A start would otherwise find rows with a higher term than the log has. */
    if (is_due && shard_can_clone(parent) &&
        (NODE_MUTANT(splits_store_rows_before_term) ||
         shard_store_term(child, shard_flushed_position(parent).applied_term)))
        begin_clone(snapshots, parent, shard_id(child));
}

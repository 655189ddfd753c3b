/* Splits a cluster of one shard twice, while the other clients and the faults continue. The result
 * has the slots of a cluster that began with cluster->shards shards. So the clients choose their
 * keys as in other runs, and until a shard exists, the newest one has its keys. With moves.h, the
 * planner orders the splits, and chooses other slots.
 *
 * In addition to the checks of the other clients:
 *
 *   - The splits end after the faults.
 *   - No entry changes a key of another shard.
 *   - A parent gives up the keys of its child only when a majority has had the child's rows.
 *   - The members of a parent do not change during its split.
 *   - The N rows of a split entry agree with the keys of both halves. */
#pragma once

#include "base/codec/entry.h"
#include "base/codec/row_source.h"
#include "base/codec/split_rows.h"
#include "talk.h"

struct splits {
    bool are_drawn;
    struct prng prng;
    struct talk talk;
    uint64_t next_order_us;
    uint32_t fault_chance; /* of a fault in each step in which a node is in the middle of a split */
    uint32_t shard_count;  /* that exist, by the entries that any node has applied */
    uint32_t pending_parents; /* a bit for each shard whose last entry leaves it with `M split` */
};

void splits_init(struct cluster *cluster); /* REQUIRES: the nodes have their machines */
void splits_step(struct cluster *cluster);
void splits_hang_up(struct splits *splits, int node); /* call before the node stops */
/* Call for each entry when the first node has applied it. */
void splits_note_entry(struct cluster *cluster, uint32_t shard, const struct entry *entry);
bool splits_are_done(const struct cluster *cluster);
/* Causes a random fault at this running node, or in the network. */
void splits_disturb(struct cluster *cluster, int node);

/* The slots of the shards after all splits, also in a run without splits. */
struct slot_range splits_final_slots(const struct cluster *cluster, uint32_t shard);
uint32_t splits_final_shard(const struct cluster *cluster, uint16_t slot);

/* Applies the rows of an entry to a model of the stores, one source for each shard. */
void splits_fold_entry(struct cluster *cluster, struct row_source **sources, uint32_t shard,
                       struct bytes rows);

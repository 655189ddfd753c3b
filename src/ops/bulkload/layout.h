/* Which nodes of a new cluster have which shards, if no node has all (ops/placement/README.md).
 * Shard 0 is on all nodes. Each other shard is on three neighbours in the member list, and
 * neighbouring shards are on the same nodes. So the slots of a node form few ranges, and it needs
 * few shards of a cluster that had other ranges. */
#pragma once

#include "base/codec/members.h"
#include "base/codec/split_rows.h"

enum { BULK_LAYOUT_REPLICAS = 3 };

struct bulk_layout {
    const struct members *cluster; /* at least BULK_LAYOUT_REPLICAS, or a single node */
    uint32_t shards;
    uint64_t node; /* whose directory is built; a member of `cluster` */
};

bool bulk_layout_has_shard(struct bulk_layout layout, uint32_t shard);
/* Returns whether the node has at least one of these slots. O(shards). */
bool bulk_layout_has_slots(struct bulk_layout layout, struct slot_range slots);
/* Appends the encoded members of the shard. */
void bulk_layout_append_members(struct bulk_layout layout, uint32_t shard, struct buf *out);

#include "ops/bulkload/layout.h"

#include "router/slots/slot_map.h"

static bool is_member(struct bulk_layout layout, uint32_t shard, const struct member *member)
{
    uint32_t count = layout.cluster->count, first = shard * count / layout.shards;
    uint32_t at = (uint32_t)(member - layout.cluster->at);
    return shard == 0 || (at + count - first) % count < BULK_LAYOUT_REPLICAS;
}

bool bulk_layout_has_shard(struct bulk_layout layout, uint32_t shard)
{
    return is_member(layout, shard, members_find(layout.cluster, layout.node));
}

bool bulk_layout_has_slots(struct bulk_layout layout, struct slot_range slots)
{
    for (uint32_t shard = 0; shard < layout.shards; shard++) {
        struct slot_range range = slot_map_initial_range(layout.shards, shard);
        if (range.first <= slots.last && range.last >= slots.first &&
            bulk_layout_has_shard(layout, shard))
            return true;
    }
    return false;
}

void bulk_layout_append_members(struct bulk_layout layout, uint32_t shard, struct buf *out)
{
    struct members members = {0};
    for (uint32_t at = 0; at < layout.cluster->count; at++) {
        if (is_member(layout, shard, &layout.cluster->at[at]))
            members.at[members.count++] = layout.cluster->at[at];
    }
    members_append(out, &members);
}

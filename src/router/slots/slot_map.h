/* Which shard owns which slots. A node has one map, and no other code computes this. Each shard has
 * one consecutive range of slots. The map does not change, so any thread may read it. */
#pragma once

#include "base/codec/slot.h"
#include "base/codec/split_rows.h"
#include "raft/group/shard_set.h"

struct slot_map {
    uint32_t shard_count;
    const struct slot_rules *rules; /* for the slot of a key; borrowed; may be NULL */
    struct slot_range ranges[SHARD_SET_MAX];
    uint16_t owners[SLOT_COUNT];
};

/* Makes the map of a new cluster. O(slots). */
void slot_map_init(struct slot_map *map, uint32_t shard_count, const struct slot_rules *rules);

/* Returns the slots of a shard in a new cluster. The ranges are in the order of the shards, and
 * their sizes differ by one at most. */
struct slot_range slot_map_initial_range(uint32_t shard_count, uint32_t shard);

static inline uint32_t slot_map_shard_of_slot(const struct slot_map *map, uint16_t slot)
{
    ASSERT(slot < SLOT_COUNT);
    return map->shard_count == 1 ? 0 : map->owners[slot]; /* One shard needs no cache miss. */
}

static inline uint32_t slot_map_shard_of_key(const struct slot_map *map, struct bytes key)
{
    return slot_map_shard_of_slot(map, slot_of_key(map->rules, key));
}

static inline struct slot_range slot_map_range(const struct slot_map *map, uint32_t shard)
{
    ASSERT(shard < map->shard_count);
    return map->ranges[shard];
}

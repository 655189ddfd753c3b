/* Which shard owns which slots. A node has one map, and no other code computes this. Each shard has
 * one consecutive range of slots. After a split, the order of the ids is not that of the slots.
 *
 * Only the loop may use the map of a node, because slot_map_set_table changes it. Another thread
 * needs a copy of the struct, or uses only `rules`, which never change. */
#pragma once

#include "base/codec/split_rows.h"
#include "raft/group/shard_set.h"

_Static_assert((int)SLOT_TABLE_SHARDS_MAX == (int)SHARD_SET_MAX, "each shard has a range");

#define SLOT_MAP_END UINT32_MAX

struct slot_map {
    const struct slot_rules *rules; /* for the slot of a key; borrowed; may be NULL */
    uint32_t initial_count;         /* the shards of the first start */
    struct slot_table table;
    uint16_t owners[SLOT_COUNT];
};

/* Makes the map of a new cluster. O(slots). */
void slot_map_init(struct slot_map *map, uint32_t shard_count, const struct slot_rules *rules);

/* Copies the table, which must have each slot once. O(slots). */
void slot_map_set_table(struct slot_map *map, const struct slot_table *table);

static inline const struct slot_table *slot_map_table(const struct slot_map *map)
{
    return &map->table;
}

/* Returns the slots of a shard in a new cluster. The ranges are in the order of the shards, and
 * their sizes differ by one at most. */
struct slot_range slot_map_initial_range(uint32_t shard_count, uint32_t shard);

static inline uint32_t slot_map_shard_of_slot(const struct slot_map *map, uint16_t slot)
{
    ASSERT(slot < SLOT_COUNT);
    /* One shard needs no cache miss. */
    return map->table.shard_count == 1 ? 0 : map->owners[slot];
}

static inline uint32_t slot_map_shard_of_key(const struct slot_map *map, struct bytes key)
{
    return slot_map_shard_of_slot(map, slot_of_key(map->rules, key));
}

static inline struct slot_range slot_map_range(const struct slot_map *map, uint32_t shard)
{
    ASSERT(shard < map->table.shard_count);
    return map->table.ranges[shard];
}

/* Returns the shard whose slots follow those of this shard, or SLOT_MAP_END. */
static inline uint32_t slot_map_next_shard(const struct slot_map *map, uint32_t shard)
{
    uint16_t last = slot_map_range(map, shard).last;
    return last == SLOT_COUNT - 1 ? SLOT_MAP_END : map->owners[last + 1];
}

/* Returns the version of the table in which the shard last lost slots, or 0 if it never has. Rows
 * with an older table (shard_slots_version) include keys of other shards. */
uint32_t slot_map_last_split_version(const struct slot_map *map, uint32_t shard);

/* Visits the ids of the shards in the order of their slots. */
#define SLOT_MAP_FOR_EACH(map, id)                                                                 \
    for (uint32_t id = slot_map_shard_of_slot(map, 0); id != SLOT_MAP_END;                         \
         id = slot_map_next_shard(map, id))

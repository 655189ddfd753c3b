#include "router/slots/slot_map.h"

static uint32_t initial_first_slot(uint32_t shard_count, uint32_t shard)
{
    return (shard * SLOT_COUNT + shard_count - 1) / shard_count;
}

struct slot_range slot_map_initial_range(uint32_t shard_count, uint32_t shard)
{
    ASSERT(shard < shard_count && shard_count <= SHARD_SET_MAX);
    return (struct slot_range){(uint16_t)initial_first_slot(shard_count, shard),
                               (uint16_t)(initial_first_slot(shard_count, shard + 1) - 1)};
}

void slot_map_init(struct slot_map *map, uint32_t shard_count, const struct slot_rules *rules)
{
    struct slot_table table = {.shard_count = shard_count};
    for (uint32_t shard = 0; shard < shard_count; shard++)
        table.ranges[shard] = slot_map_initial_range(shard_count, shard);
    map->rules = rules;
    map->initial_count = shard_count;
    slot_map_set_table(map, &table);
}

void slot_map_set_table(struct slot_map *map, const struct slot_table *table)
{
    uint32_t slot_count = 0;
    map->table = *table;
    for (uint32_t shard = 0; shard < table->shard_count; shard++) {
        struct slot_range range = table->ranges[shard];
        ASSERT(range.first <= range.last && range.last < SLOT_COUNT);
        for (uint32_t slot = range.first; slot <= range.last; slot++, slot_count++)
            map->owners[slot] = (uint16_t)shard;
    }
    ASSERT(slot_count == SLOT_COUNT);
}

/* A child gets the next id and the upper slots of its parent, and keeps its first slot for ever. */
uint32_t slot_map_last_split_version(const struct slot_map *map, uint32_t shard)
{
    uint32_t next = slot_map_next_shard(map, shard);
    bool is_child = next != SLOT_MAP_END && next > shard && next >= map->initial_count;
    return is_child ? next + 1 : 0;
}

/* Finds keys that belong to a given shard. */
#pragma once

#include <stdint.h>

struct slot_map;

/* Each key that begins with the text belongs to the shard. */
struct shard_tag {
    uint32_t shard;
    char text[16]; /* such as "{17}" */
};

struct shard_tag shard_tag_find(const struct slot_map *map, uint32_t shard); /* O(shards) */

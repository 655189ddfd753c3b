/* Sorts references to keys that lie in one block of memory. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct sort_key {
    uint64_t word;   /* only key_sort uses it */
    uint32_t offset; /* of the key in the block */
    uint32_t size;
};

/* Sorts in the order of memcmp. Equal keys keep their order. `scratch` has room for `count`
 * elements. The time is linear in the bytes that distinguish the keys. */
void key_sort(const uint8_t *block, struct sort_key *keys, struct sort_key *scratch, size_t count);

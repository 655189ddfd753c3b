/* Generates key names whose XXH3 hashes have the same 48 high bits. A client that knows the hash
 * seed can do this. The seed is not secret, because SCAN returns hashes as cursors, and the seed
 * can be computed from them.
 *
 * XXH3 of 16 bytes, with two secret words a and b made of the seed (xxhash.h, XXH3_len_9to16_64b):
 *
 *      hash = avalanche(16 + swap(low ^ a) + (high ^ b) + fold((low ^ a) * (high ^ b)))
 *
 * If low = a, the argument of avalanche is 16 + (high ^ b). avalanche has an inverse function, so
 * `high` can be computed from any hash. */
#pragma once

#include "base/util/endian.h"

enum { COLLISION_SIZE = 16, COLLISIONS_MAX = 65536 };

/* Writes the name with this number (below COLLISIONS_MAX) whose hash has the 48 high bits `top`. */
static inline void collision_make(uint64_t seed, uint64_t top, uint32_t number,
                                  uint8_t name[COLLISION_SIZE])
{
    static const uint64_t A = 0x1f67b3b7a4a44072 ^ 0x78e5c0cc4ee679cb;
    static const uint64_t B = 0x2172ffcc7dd05a82 ^ 0x8e2443f7744608b8;
    static const uint64_t INVERSE = 0x08da8ee41d6df849; /* of 0x165667919e3779f9 */
    uint64_t hash = top << 16 | number;
    hash ^= hash >> 32;
    hash *= INVERSE;
    hash ^= hash >> 37;
    put_le64(name, A + seed);
    put_le64(name + 8, (hash - 16) ^ (B - seed));
}

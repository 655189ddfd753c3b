/* The filter is a set of key hashes. It answers whether a key is "certainly absent" or "may exist".
 * So SET of a new key need not read LevelDB, although not every key is in memory.
 *
 * This is a cuckoo filter (Fan et al. 2014): buckets of four 16-bit fingerprints, two candidate
 * buckets for each hash, about 17 bits per key, and in each level one wrong "may exist" in 8,000
 * answers. The filter grows by adding a level of twice the size, because a fingerprint does not
 * contain its position in a larger table.
 *
 * A hash may be removed only as often as it was added. Two hashes may have the same bucket and the
 * same fingerprint. If one of them is removed, the fingerprint that remains still answers for the
 * other. This also holds with several levels, because they are searched from the largest to the
 * smallest: two hashes that collide in a large level also collide in every smaller level.
 *
 * The memory depends only on the number of hashes, so a client cannot make the filter grow by using
 * colliding keys. A level has room for eight equal fingerprints in one pair of buckets. If no level
 * has room, the filter gets another level only if it is small or a quarter full. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/util/assert.h"

struct filter;

/* Creates an empty filter. expected: number of hashes that will be added soon. The first level has
 * room for this number of hashes, up to a limit. */
struct filter *filter_new(uint64_t expected);
void filter_free(struct filter *filter); /* NULL is legal */

/* Adds a hash. Returns false and changes nothing if too many hashes collide with this one, or if
 * the filter already has four billion hashes. */
MUST_USE bool filter_add(struct filter *filter, uint64_t hash48);
/* Removes a hash. Returns false if the filter does not contain the hash. */
bool filter_remove(struct filter *filter, uint64_t hash48);
bool filter_may_have(const struct filter *filter, uint64_t hash48);
/* Lets the processor fetch the buckets in which filter_may_have finds most hashes. */
void filter_prefetch(const struct filter *filter, uint64_t hash48);
uint64_t filter_count(const struct filter *filter);
uint64_t filter_memory(const struct filter *filter); /* bytes */

/* True if the filter has more than FILTER_OVERSIZE slots for each hash, which happens after many
 * removals. A new filter with the same hashes would be smaller. */
enum { FILTER_OVERSIZE = 16, FILTER_SMALL_SLOTS = 16384 };
bool filter_is_oversized(const struct filter *filter);

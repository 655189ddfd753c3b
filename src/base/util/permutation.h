/* A keyed permutation of small numbers: a Feistel network (Luby and Rackoff 1988) with XXH3 as its
 * round function. It hides the hashes in the cursors of scans, because the seed of XXH3 can be
 * computed from the hashes of two short keys. It is no cipher for data. */
#pragma once

#include <stdint.h>

/* Permutes the lowest `bits` bits of the number, and keeps the others. If these bits are all 0,
 * they stay 0. REQUIRES: 2 <= bits < 64. */
uint64_t permutation_apply(uint64_t key, unsigned bits, uint64_t number);

/* The inverse of permutation_apply. */
uint64_t permutation_invert(uint64_t key, unsigned bits, uint64_t number);

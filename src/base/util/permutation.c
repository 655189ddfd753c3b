#include "base/util/permutation.h"

#include "base/util/assert.h"
#include "base/util/endian.h"
#include "base/util/hash.h"

enum { ROUNDS = 10 };

/* Changes one half of the bits by the hash of the other half, so a round is its own inverse. */
static uint64_t run_round(uint64_t key, unsigned bits, uint64_t number, uint8_t round)
{
    uint64_t all = (UINT64_C(1) << bits) - 1, lower = all >> bits / 2;
    uint64_t kept = round % 2 == 0 ? lower : all ^ lower;
    uint8_t source[1 + sizeof(number)] = {round};
    put_le64(source + 1, number & kept);
    return number ^ (hash_bytes(bytes_of(source, sizeof(source)), key) & (all ^ kept));
}

static uint64_t run_rounds(uint64_t key, unsigned bits, uint64_t number)
{
    ASSERT(bits >= 2 && bits < 64);
    for (uint8_t round = 0; round < ROUNDS; round++)
        number = run_round(key, bits, number, round);
    return number;
}

uint64_t permutation_apply(uint64_t key, unsigned bits, uint64_t number)
{
    return run_rounds(key, bits, number) ^ run_rounds(key, bits, 0);
}

uint64_t permutation_invert(uint64_t key, unsigned bits, uint64_t number)
{
    number ^= run_rounds(key, bits, 0);
    for (uint8_t round = ROUNDS; round-- > 0;)
        number = run_round(key, bits, number, round);
    return number;
}

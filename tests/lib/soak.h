/* The long form of a test in C. `pytest --soak --seed N` sets the variable QUOIN_SOAK to N. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

static inline bool is_soak(void)
{
    return getenv("QUOIN_SOAK") != NULL;
}

/* The short form always begins with the seed 1. */
static inline uint64_t soak_first_seed(void)
{
    const char *text = getenv("QUOIN_SOAK");
    return text == NULL ? 1 : strtoull(text, NULL, 10);
}

/* Returns the seed. The long form prints it, so that a failed run can be repeated from there. */
static inline uint64_t soak_log_seed(uint64_t seed)
{
    if (is_soak()) {
        printf("# seed %llu\n", (unsigned long long)seed);
        fflush(stdout);
    }
    return seed;
}

/* The long form of a test in C. `pytest --soak --seed N` sets the variable QUOIN_SOAK to N. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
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

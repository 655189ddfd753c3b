/* What the programs share that record a simulated cluster for tla/trace. */
#pragma once

#include <stdbool.h>

#include "base/util/assert.h"

/* For %llu. */
#define U(number) ((unsigned long long)(number))

/* Prints JSON. To be readable, the formats contain ' instead of ". */
PRINTF_LIKE(1, 2) void tell(const char *format, ...);

/* Declares the original function as __real_*, and begins the one that replaces it. */
#define REPLACED(type, name, ...)                                                                  \
    type __real_##name(__VA_ARGS__); /* NOLINT */                                                  \
    type __wrap_##name(__VA_ARGS__); /* NOLINT */                                                  \
    type __wrap_##name(__VA_ARGS__)  /* NOLINT */

/* Plants a bug of base/util/mutants.h or router/forward/mutants.h. Returns false if none has this
 * name. */
bool trace_plant(const char *name);

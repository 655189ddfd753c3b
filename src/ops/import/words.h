/* Short forms for the commands that the import composes. */
#pragma once

#include "base/util/assert.h"
#include "base/util/bytes.h"

#define WORD(text) BYTES_LITERAL(text)

/* Becomes two arguments of a function: an array of struct bytes, and their number. */
#define ARGUMENTS(...)                                                                             \
    (const struct bytes[]){__VA_ARGS__}, (int)COUNT_OF(((const struct bytes[]){__VA_ARGS__}))

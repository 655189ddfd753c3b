/* Macros for the command tables: common key specs. */
#pragma once

#include "commands/core/command.h"

/* A key spec for the arguments first, first + step and so on, up to first + last. If last is -1,
 * all arguments up to the end are included. */
#define KEY_RANGE(first_, last_, step_, flags_)                                                    \
    {                                                                                              \
        .begin = KEY_BEGIN_INDEX, .begin_index = (first_), .last = (last_), .step = (step_),       \
        .flags = (flags_)                                                                          \
    }

#define KEY_AT(index_, flags_) KEY_RANGE(index_, 0, 1, flags_)

/* A key spec for a number of keys: the argument at `index` is the number, and the keys follow. */
#define KEYS_COUNTED_AT(index_, flags_)                                                            \
    {                                                                                              \
        .begin = KEY_BEGIN_INDEX, .begin_index = (index_), .find = KEY_FIND_KEYNUM,                \
        .keynum_index = 0, .first_key = 1, .keynum_step = 1, .flags = (flags_)                     \
    }

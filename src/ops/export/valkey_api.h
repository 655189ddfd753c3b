/* Finds the function libraries that Redis cannot load or run. */
#pragma once

#include "base/util/bytes.h"

/* Returns whether the Lua code seems to use `server`, which is Valkey's other name for the table
 * `redis`. The code is not parsed, so the result is only good for a warning. O(size). */
bool valkey_api_is_used(struct bytes code);

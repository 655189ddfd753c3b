/* Names of commands and ACL categories that Redis 8.8 or Valkey 9.1 have, and Quoin has not. Their
 * files of configuration may name them, mostly in order to forbid them. */
#pragma once

#include "base/util/bytes.h"

/* `name` is like "vadd", "module|load" or "@array". Ignores the case. */
bool command_is_foreign(struct bytes name);

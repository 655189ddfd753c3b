/* The part of eval.c that the check of a new library uses, too. */
#pragma once

#include "base/util/bytes.h"

struct exec;

/* Writes a message of redis.log to the log of the server. level: 0 to 3. */
void exec_log_for_script(const struct exec *exec, int level, struct bytes text);

/* Adds the next piece of a large value of an RDB file (data/rdb/file.h) to its key. The arguments
 * are a name, the key, and the piece as a payload of DUMP. Only batches of an upstream use the
 * command.
 */
#pragma once

#include "commands/core/command.h"

extern const struct command exec_upstream_piece_command;

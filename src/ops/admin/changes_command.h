/* CHANGES, which returns the changes after a position (conf/guide/changes.md). The context of the
 * command is the struct cluster_state. */
#pragma once

#include "commands/core/command.h"

extern const struct command changes_commands[];

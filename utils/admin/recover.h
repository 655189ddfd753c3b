/* quoin-admin recover: makes a single node of a new cluster from the directory of one member. */
#pragma once

#include "tool.h"

extern const struct tool_command recover_command;

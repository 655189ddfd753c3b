/* quoin-admin check: a checklist for a cluster that is the only copy of its data. */
#pragma once

#include "tool.h"

extern const struct tool_command check_command;

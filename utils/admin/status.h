/* quoin-admin status: the members and shards of a running cluster, and its problems. */
#pragma once

#include "tool.h"

extern const struct tool_command status_command;

/* quoin-admin migrate: moves the data and the clients from Redis to Quoin, or back (README.md). */
#pragma once

#include "../tool.h"

extern const struct tool_command migrate_command;

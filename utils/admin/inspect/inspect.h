/* quoin-admin inspect DIR: reads the data directory of a stopped server, verifies all checksums,
 * and reports what a start of the server would do. It changes nothing in DIR. */
#pragma once

#include "../tool.h"

extern const struct tool_command inspect_command;

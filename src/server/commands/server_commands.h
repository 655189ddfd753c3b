/* TIME, LOLWUT, MODULE and MONITOR. */
#pragma once

#include "commands/command.h"

extern const struct command server_commands[];

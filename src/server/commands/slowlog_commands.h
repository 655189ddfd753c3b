/* The commands SLOWLOG and COMMANDLOG. */
#pragma once

#include "commands/command.h"

extern const struct command slowlog_commands[];

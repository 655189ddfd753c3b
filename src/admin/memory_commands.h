/* The command MEMORY. */
#pragma once

#include "commands/command.h"

extern const struct command memory_commands[];

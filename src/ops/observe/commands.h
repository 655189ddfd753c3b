/* The table of OBSERVE. Its context is the struct observe. */
#pragma once

#include "commands/core/command.h"

extern const struct command observe_commands[];

/* The table of OBSERVE. Its context is the struct observe. */
#pragma once

#include "commands/command.h"

extern const struct command observe_commands[];

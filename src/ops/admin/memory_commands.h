/* The command MEMORY. */
#pragma once

#include "commands/core/command.h"

extern const struct command memory_commands[]; /* The context is the struct memory_report. */

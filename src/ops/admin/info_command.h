/* The command INFO. */
#pragma once

#include "commands/core/command.h"

extern const struct command info_commands[]; /* The context is the struct metrics. */

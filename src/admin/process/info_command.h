/* The command INFO. */
#pragma once

#include "commands/command.h"

extern const struct command info_commands[]; /* The context is the struct metrics. */

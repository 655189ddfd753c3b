/* The command LATENCY. */
#pragma once

#include "commands/command.h"

extern const struct command latency_commands[];

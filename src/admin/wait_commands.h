/* WAIT and WAITAOF. */
#pragma once

#include "commands/command.h"

extern const struct command wait_commands[];

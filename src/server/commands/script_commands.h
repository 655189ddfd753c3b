/* SCRIPT manages the scripts of the cluster, which EVALSHA can execute. */
#pragma once

#include "commands/command.h"

extern const struct command script_commands[];

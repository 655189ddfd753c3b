/* READONLY, READWRITE and ASKING, with which clients of Redis Cluster configure their connection.
 */
#pragma once

#include "commands/command.h"

extern const struct command readonly_commands[];

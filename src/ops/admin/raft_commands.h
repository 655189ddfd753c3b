/* RAFT, the command with which operators manage the cluster. */
#pragma once

#include "commands/core/command.h"

extern const struct command raft_commands[]; /* The context is the struct admin. */

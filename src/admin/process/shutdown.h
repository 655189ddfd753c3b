/* The command SHUTDOWN. It only records the request; the node stops itself (node/stopping.h). */
#pragma once

#include "commands/command.h"

struct shutdown_request {
    bool is_requested;
    bool is_now; /* NOW: skip the final flush */
};

extern const struct command shutdown_commands[]; /* The context is the struct shutdown_request. */

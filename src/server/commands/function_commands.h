/* FUNCTION manages the function libraries of the cluster. FCALL is in exec/. */
#pragma once

#include "commands/core/command.h"

extern const struct command function_commands[];

struct exec;

/* The libraries that this node has applied. */
struct function_counts {
    uint64_t libraries, functions;
};
struct function_counts function_count_all(struct exec *exec);

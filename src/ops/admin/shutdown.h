/* The command SHUTDOWN. It only records the request; the node stops itself (node/stopping.h). */
#pragma once

#include "commands/core/command.h"

struct shutdown_request {
    bool is_requested;
    bool is_now; /* NOW: skip the final flush */
};

struct saves;

struct shutdown {
    struct shutdown_request request;
    struct saves *saves;
    /* SHUTDOWN SAVE: `after_save` becomes the request when the save with this number has ended. 0:
     * no such command waits. */
    uint64_t save_number;
    struct shutdown_request after_save;
    bool is_forced; /* FORCE: also if the save fails */
};

void shutdown_init(struct shutdown *shutdown, struct saves *saves); /* borrows `saves` */

/* Continues a SHUTDOWN SAVE. Call this in each turn, after saves_update. */
void shutdown_update(struct shutdown *shutdown);

extern const struct command shutdown_commands[]; /* The context is the struct shutdown. */

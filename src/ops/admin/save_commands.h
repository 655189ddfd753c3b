/* SAVE, BGSAVE, LASTSAVE and BGREWRITEAOF. */
#pragma once

#include "commands/core/command.h"

extern const struct command save_commands[];    /* The context is the struct cluster_state. */
extern const struct command rewrite_commands[]; /* The context is the struct flusher. */

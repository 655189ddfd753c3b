/* The commands SAVE, BGSAVE, LASTSAVE and BGREWRITEAOF (saving.h). */
#pragma once

#include "commands/command.h"

extern const struct command save_commands[];

/* PING, ECHO, HELLO, AUTH, SELECT, QUIT, RESET. */
#pragma once

#include "commands/core/command.h"

extern const struct command connection_commands[];

/* QUIT is executed immediately even after MULTI, instead of being queued. */
void connection_quit(struct call *c);
void connection_reset(struct call *c);

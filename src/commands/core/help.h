/* The reply of HELP subcommands such as OBJECT HELP: an array of lines. */
#pragma once

#include "commands/core/call.h"

/* Replies the help text of a command with subcommands. `container` is its name in capitals, such as
 * "OBJECT". `lines` contains, for each subcommand, its name and arguments, and then lines of
 * explanation that begin with four spaces; it ends with NULL. The function adds a heading and the
 * lines about HELP itself. */
void help_reply(struct call *c, const char *container, const char *const *lines);

/* CLIENT and its subcommands. client_commands.c has the subcommands for the caller's own
 * connection. client_admin.c has the subcommands for other connections. */
#pragma once

#include "commands/core/command.h"

extern const struct command client_commands[];

command_fn client_admin_list, client_admin_kill, client_admin_pause, client_admin_unpause,
    client_admin_unblock, client_admin_explain;

/* The subcommands TRACKING, TRACKINGINFO, CACHING and GETREDIR of CLIENT. */
void client_tracking(struct call *c);
void client_trackinginfo(struct call *c);
void client_caching(struct call *c);
void client_getredir(struct call *c);

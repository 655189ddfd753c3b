/* MONITOR: a client sees each command that this node executes, after its execution. Commands of
 * transactions and scripts are shown one by one. */
#pragma once

#include "commands/call.h"

struct server;
struct exec_inner;

/* Shows a command to all monitoring clients. Secrets must be redacted. The arguments of a script's
 * command may come from changes that are not committed yet. So the line waits for the log entry
 * `seen` of the command (L1). */
void monitor_show_command(struct server *server, const struct exec_inner *shown);

void monitor_stop(struct session *session); /* does nothing for other clients */

void monitor_command(struct call *c);

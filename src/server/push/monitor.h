/* MONITOR: a client sees each command that this node executes, after its execution. Commands of
 * transactions and scripts are shown one by one. */
#pragma once

#include "exec/state/sessions.h"
#include "server/session/session.h"

struct monitors {
    struct sessions *sessions;
    struct list all; /* the sessions that have sent MONITOR */
};

void monitors_init(struct monitors *monitors, struct sessions *sessions);

static inline bool monitors_exist(const struct monitors *monitors)
{
    return !list_is_empty(&monitors->all);
}

/* Shows a command to all monitoring clients. Secrets must be redacted. The arguments of a script's
 * command may come from changes that are not committed yet. So the line waits for the log entry
 * `seen` of the command (L1). */
void monitor_show_command(struct monitors *monitors, const struct exec_inner *shown);

void monitor_start(struct monitors *monitors, struct session *session);
void monitor_stop(struct session *session); /* does nothing for other clients */

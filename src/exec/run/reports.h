/* Reports the commands inside a transaction or script to server/, for statistics, MONITOR and
 * CLIENT TRACKING. A run that may start again keeps its reports until its end, so that each command
 * is reported once. Beyond HELD_REPORTS_MAX bytes, they are sent early. */
#pragma once

#include "exec/exec.h"

struct run;

enum { HELD_REPORTS_MAX = 4 << 20 };

enum inner_report {
    INNER_COMMAND, /* exec_callbacks.inner */
    INNER_SCRIPT,  /* exec_callbacks.script */
    INNER_DENIAL,  /* exec_callbacks.denial, which logs that a script may not run the command */
};

void exec_report_inner(struct run *run, enum inner_report kind, const struct exec_inner *inner);

/* One of these functions is called at the end of a run, or of an attempt. */
void exec_send_held_reports(struct run *run);
void exec_drop_held_reports(struct run *run);

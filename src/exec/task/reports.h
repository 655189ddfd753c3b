/* Reports the commands inside a transaction or script to server/, for statistics, MONITOR and
 * CLIENT TRACKING. A task that may start again keeps its reports until its end, so that each
 * command is reported once. Beyond HELD_REPORTS_MAX bytes, they are sent early. */
#pragma once

#include "exec/state/sessions.h"

struct task;

enum { HELD_REPORTS_MAX = 4 << 20 };

enum inner_report {
    INNER_COMMAND, /* EXEC_AFTER_COMMAND */
    INNER_SCRIPT,  /* EXEC_BEFORE_SCRIPT */
    INNER_DENIAL,  /* logs that a script may not run the command */
    /* Like INNER_COMMAND, for a queued command that runs later. The reports keep the order of the
     * queue, by which the origin node of a forwarded transaction finds their arguments. */
    INNER_DEFERRED,
};

void reports_add(struct task *task, enum inner_report kind, const struct exec_inner *inner);

/* Adds busy_us, has_failed and error of `outcome` to the report of the deferred command with these
 * arguments, unless it was sent early. NULL drops the report. To be called for each such command in
 * their order, with the same *cursor, which is 0 at first. */
void reports_complete(struct task *task, size_t *cursor, const struct bytes *argv,
                      const struct exec_inner *outcome);

/* One of these functions is called at the end of a task, or of an attempt. */
void reports_send_held(struct task *task);
void reports_drop_held(struct task *task);

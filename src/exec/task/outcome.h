/* The results of a task besides its changes and its reply: gates, events and messages, and the
 * effect of a forwarded request. */
#pragma once

#include "exec/task/task.h"

/* Makes the reply of the task wait for the entry at `index`, because the reply shows changes of
 * that entry. Does nothing if index is 0. */
void outcome_add_gate(struct task *task, const struct exec_shard *es, uint64_t index);

/* To be called at the end of a task that was not aborted. Queues its events and messages, copies
 * its gates to exec->gates, and returns their number. */
int outcome_collect(struct task *task);

/* Calls effects_record for a task that has ended, and was neither aborted nor undone. */
void outcome_record_final_effect(struct task *task);

/* The same for a task whose reply is complete and whose entry closes before the task ends. */
void outcome_record_effect(struct task *task);

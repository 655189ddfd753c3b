/* The results of a run besides its changes and its reply: gates, events and messages, and the
 * effect of a forwarded request. */
#pragma once

#include "exec/task/run.h"

/* Makes the reply of the run wait for the entry at `index`, because the reply shows changes of that
 * entry. Does nothing if index is 0. */
void outcome_add_gate(struct run *run, const struct exec_shard *es, uint64_t index);

/* To be called at the end of a run that was not aborted. Queues its events and messages, copies its
 * gates to exec->gates, and returns their number. */
int outcome_collect(struct run *run);

/* Calls effects_record for a run that has ended, and was neither aborted nor undone. */
void outcome_record_final_effect(struct run *run);

/* The same for a run whose reply is complete and whose entry closes before the run ends. */
void outcome_record_effect(struct run *run);

/* Gates are the log entries for which a reply waits (L1). After a lost leadership, this file finds
 * out whether such an entry was committed or replaced, so that the client learns this (L8). */
#pragma once

#include "exec/internal.h"

/* Marks the request as complete. Its reply waits for the first gate_count elements of
 * exec->gates. */
enum exec_result exec_complete_request(struct exec *exec, struct request *request, int gate_count);

/* Makes the reply of the run wait for the entry at `index`, because the reply shows changes of that
 * entry. Does nothing if index is 0. */
void exec_add_gate(struct run *run, const struct exec_shard *es, uint64_t index);

/* Copies the gates of the run to exec->gates and returns their number. */
int exec_collect_gates(struct run *run);

/* Records the term of the applied entry. */
void exec_record_applied_term(struct exec_shard *es, const struct entry *entry);

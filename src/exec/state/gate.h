/* Gates are the log entries for which a reply waits (L1). After a lost leadership, this file finds
 * out whether such an entry was committed or replaced, so that the client learns this (L8). */
#pragma once

#include "exec/exec.h"

struct entry;
struct exec_shard;

/* Number of past terms that each shard remembers, to find out what happened to old entries. */
enum { EXEC_TERM_RANGES = 32 };

/* Applied log entries with the same term, from the index `first` to the next range. */
struct term_range {
    uint64_t term;
    uint64_t first;
};

/* The terms of the last applied entries, the oldest first. */
struct term_history {
    struct term_range terms[EXEC_TERM_RANGES];
    int count;
};

/* Marks the request as complete. Its reply waits for the first gate_count elements of
 * exec->gates. */
enum exec_result exec_complete_request(struct exec *exec, struct request *request, int gate_count);

/* Completes a request whose reply waits for the entry of this term at `index`; 0: for none. */
enum exec_result exec_complete_with_gate(struct exec_shard *es, struct request *request,
                                         uint64_t index);

/* Copies gates to exec->gates, and returns their number. by_shard has one gate for each shard;
 * index 0: none. */
int exec_store_gates(struct exec *exec, const struct exec_gate *by_shard);

/* Records the term of the applied entry. */
void exec_record_applied_term(struct exec_shard *es, const struct entry *entry);

/* To be called when a snapshot has replaced the applied entries. */
void exec_forget_applied_terms(struct exec_shard *es);

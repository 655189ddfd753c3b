/* Gates are the log entries for which a reply waits (L1). After a lost leadership, this file finds
 * out whether such an entry was committed or replaced, so that the client learns this (L8). */
#pragma once

#include "exec/state/request.h"

struct entry;
struct exec_shard;

/* The state of a gate, that is, of the log entry for which a reply waits. After a lost leadership
 * another leader may still commit the entry. */
enum exec_gate_state {
    EXEC_GATE_CLOSED,   /* The result is not known yet: the reply waits. */
    EXEC_GATE_OPEN,     /* The entry is applied: the reply may be sent. */
    EXEC_GATE_REPLACED, /* Another leader has replaced the entry: its changes never took effect. */
    EXEC_GATE_UNKNOWN,  /* Whether the entry was committed could not be determined in time. */
};
enum exec_gate_state gate_get_state(const struct exec *exec, struct exec_gate gate);

/* Appends the error that replaces a reply whose gate is EXEC_GATE_UNKNOWN although this node still
 * leads the shard (gate_set_stall). Returns false, and appends nothing, in all other cases. */
bool gate_append_stall_error(const struct exec *exec, struct exec_gate gate, struct buf *out);

static inline bool gate_is_open(const struct exec *exec, struct exec_gate gate)
{
    return gate_get_state(exec, gate) == EXEC_GATE_OPEN;
}

/* Ends the wait of requests for a shard whose writes make no progress. They get CLUSTERDOWN with
 * the reason, or INDETERMINATE if they are executed already. */
struct exec_stall {
    const char *reason; /* borrowed; NULL: writes make progress */
    /* True: no entry is committed. False: entries are committed, but the backlog does not
     * shrink. */
    bool is_commit;
    bool is_cut_off; /* No quorum confirms the leadership, so reads end, too. Implies is_commit. */
    bool awaits_successor; /* Writes wait for another leader. Independent of the other fields. */
};
void gate_set_stall(struct exec *exec, uint32_t shard, struct exec_stall stall);

/* ---- for exec/ ---- */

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
enum exec_result gate_complete_request(struct exec *exec, struct request *request, int gate_count);

/* Completes a request whose reply waits for the entry of this term at `index`; 0: for none. */
enum exec_result gate_complete_at(struct exec_shard *es, struct request *request, uint64_t index);

/* Copies gates to exec->gates, and returns their number. by_shard has one gate for each of the
 * first shard_count shards; index 0: none. */
int gate_store_all(struct exec *exec, const struct exec_gate *by_shard, uint32_t shard_count);

/* Records the term of the applied entry. */
void gate_record_applied_term(struct exec_shard *es, const struct entry *entry);

/* To be called when a snapshot has replaced the applied entries, or they were deleted. A deposed
 * leader then never receives the entries that show the fate of its writes. */
void gate_take_terms_from_lineage(struct exec_shard *es);

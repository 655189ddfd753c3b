/* Finds out what the other nodes have applied. Each node sends its *status* to each linked node
 * whenever the status changes (base/net/PEER.md). The status answers two questions:
 *
 *   - Do all nodes use the records of this log entry? A command that changes a record replies only
 *     then, so the next command of its client finds the change on any node.
 *   - Which record writes (writer.h) had the nodes submitted by now? EVAL does not wait for its
 *     write, so SCRIPT EXISTS begins a *round*. A node answers the round when its earlier writes
 *     have ended, and reports the log index that contains them.
 *
 * The caller limits the wait. It may then mark the nodes that have not answered as *late*, so that
 * a frozen node delays only the first of many commands. A node is late until it has answered.
 *
 * All functions are O(links). */
#pragma once

#include "raft/rpc/rpc.h"

struct record_confirmation;

struct record_confirmation *record_confirmation_new(void);
void record_confirmation_free(struct record_confirmation *confirmation); /* NULL is legal */
/* Registers RPC_RECORDS, and borrows `rpc`. With NULL, no node is linked. */
void record_confirmation_connect(struct record_confirmation *confirmation, struct rpc *rpc);

/* ---- for commands ---- */

/* Returns whether all linked nodes have applied the records up to this index of shard 0. */
bool record_confirmation_is_applied(const struct record_confirmation *confirmation, uint64_t index,
                                    bool skips_late_nodes);

/* Begins a round, and returns its number. */
uint64_t record_confirmation_begin_round(struct record_confirmation *confirmation);
/* Returns whether all linked nodes that are not late have answered the round. *index is then the
 * newest log entry with records that one of them has applied. */
bool record_confirmation_is_answered(const struct record_confirmation *confirmation, uint64_t round,
                                     uint64_t *index);

/* Marks the nodes as late that have not applied the index or not answered the round; 0: none. */
void record_confirmation_mark_late_nodes(struct record_confirmation *confirmation, uint64_t index,
                                         uint64_t round);

/* ---- the status of this node ---- */

struct record_status {
    uint64_t applied_index; /* All changes of records up to this index are in use. */
    uint64_t last_write;    /* record_writer_last_number */
    uint64_t ended_write;   /* record_writer_ended_number */
};

/* Sends the status to the nodes for which it has changed. To be called in each turn. */
void record_confirmation_send(struct record_confirmation *confirmation,
                              struct record_status status);

/* Finds out what the other nodes have applied. Each node sends its *status* to each linked node
 * whenever the status changes (base/net/PEER.md). The status answers two questions:
 *
 *   - Do all nodes use the catalog entries of this log entry? A command that changes a catalog
 *     entry replies only then, so the next command of its client finds the change on any node.
 *   - Which catalog writes (writer.h) had the nodes submitted by now? EVAL does not wait for its
 *     write, so SCRIPT EXISTS begins a *round*. A node answers the round when its earlier writes
 *     have ended, and reports the log index that contains them.
 *
 * The caller limits the wait. It may then mark the nodes that have not answered as *late*, so that
 * a frozen node delays only the first of many commands. A node is late until it has answered.
 *
 * All functions are O(links). */
#pragma once

#include "raft/rpc/rpc.h"

enum { CATALOG_CONFIRM_MAX_US = 1000 * 1000 }; /* the limit of a wait for other nodes */

struct catalog_confirmation;

struct catalog_confirmation *catalog_confirmation_new(void);
void catalog_confirmation_free(struct catalog_confirmation *confirmation); /* NULL is legal */
/* Registers RPC_CATALOG, and borrows `rpc`. With NULL, no node is linked. */
void catalog_confirmation_connect(struct catalog_confirmation *confirmation, struct rpc *rpc);

/* ---- for commands ---- */

/* Returns whether all linked nodes have applied the catalog entries up to this index of shard 0. */
bool catalog_confirmation_is_applied(const struct catalog_confirmation *confirmation,
                                     uint64_t index, bool skips_late_nodes);

/* Begins a round, and returns its number. */
uint64_t catalog_confirmation_begin_round(struct catalog_confirmation *confirmation);
/* Returns whether all linked nodes that are not late have answered the round. *index is then the
 * newest log entry with records that one of them has applied. */
bool catalog_confirmation_is_answered(const struct catalog_confirmation *confirmation,
                                      uint64_t round, uint64_t *index);

/* Marks the nodes as late that have not applied the index or not answered the round; 0: none. */
void catalog_confirmation_mark_late_nodes(struct catalog_confirmation *confirmation, uint64_t index,
                                          uint64_t round);

/* ---- the status of this node ---- */

struct catalog_status {
    uint64_t applied_index; /* All changes of catalog entries up to this index are in use. */
    uint64_t last_write;    /* catalog_writer_last_number */
    uint64_t ended_write;   /* catalog_writer_ended_number */
};

/* Sends the status to the nodes for which it has changed. To be called in each turn. */
void catalog_confirmation_send(struct catalog_confirmation *confirmation,
                               struct catalog_status status);

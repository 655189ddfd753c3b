/* The D rows of all shards of this node. Every replica has those that it has applied. The leader
 * sends their outcome until each participant has finished, deletes them, and answers queries. */
#pragma once

#include "exec/participant/participants.h"

struct decisions;
struct dependencies;

/* Borrows its arguments. */
struct decisions *decisions_new(struct exec *exec, struct txn_wire *wire,
                                const struct participants_coordinators *coordinators,
                                struct dependencies *dependencies);
void decisions_add_shard(struct decisions *decisions, uint32_t shard);
void decisions_free(struct decisions *decisions);

/* Adds a D row to the open entry of the shard id.shard. */
void decisions_propose(struct decisions *decisions, struct txn_id id, struct bytes positions);

/* For the applied put and delete of a D row. `index` is at least that of the entry. */
void decisions_apply_put(struct decisions *decisions, struct txn_id id, struct bytes positions,
                         uint64_t index);
void decisions_apply_delete(struct decisions *decisions, struct txn_id id);

void decisions_answer_query(struct decisions *decisions, uint64_t node,
                            const struct txn_message *query);
void decisions_note_finish(struct decisions *decisions, const struct txn_message *finished);

/* decisions_continue sends withheld outcomes and deletes D rows, and is called in each turn.
 * decisions_repeat sends the outcomes again that are due, and costs O(D rows). */
void decisions_continue(struct decisions *decisions);
void decisions_repeat(struct decisions *decisions);

/* Returns the shard to its applied D rows, or to none. */
void decisions_forget_leadership(struct decisions *decisions, uint32_t shard);
void decisions_clear(struct decisions *decisions, uint32_t shard);

uint64_t decisions_count(const struct decisions *decisions);

/* To be called each time a message about the transaction names a term or a committed entry that the
 * leader of the shard lacks. Usually this leader is deposed. Returns true if a quorum has confirmed
 * it after the first call: then older copies have replaced that history, and it is useless to wait
 * for it (raft/core/DIVERGENCE.md). */
bool decisions_is_history_lost(struct decisions *decisions, struct txn_id id, uint32_t shard);

/* Returns whether the leader of `shard` may conclude anything from a missing P or D row. During a
 * pause, a majority may have returned to older copies that still have it. So a quorum must have
 * confirmed the leader just now, or since an earlier call for this transaction. */
bool decisions_is_leader_current(struct decisions *decisions, struct txn_id id, uint32_t shard);

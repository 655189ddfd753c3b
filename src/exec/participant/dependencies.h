/* Notices that a shard has lost its part of a transaction which another shard still has (L13). This
 * happens if a majority starts from older copies, because each shard then finds its history alone.
 *
 * A decision, a finish and the deletion of a D row each rely on a committed entry of another shard.
 * Its message names this entry by its run of the lineage (base/codec/lineage.h), and the step
 * stores this *dependency* as an R row. Each node compares its R rows with its lineages:
 *
 *   present --the lineage lacks it--> doubted --both replicas are newer than the doubt--> lost
 *
 * A presumed abort relies on the absence of a D row. Its R row has the id of the transaction, and
 * is lost if the first shard reports a commit after all.
 *
 * While a dependency is lost, the node refuses clients. The leader marks the row, or deletes it
 * with accept-partial-transactions. */
#pragma once

#include "base/codec/lineage.h"
#include "base/codec/rows.h"
#include "base/codec/txn_rows.h"

struct exec;
struct exec_shard;

struct dependencies *dependencies_new(struct exec *exec); /* borrows exec */
void dependencies_free(struct dependencies *dependencies);

/* Returns the newest applied decision or finish of the shard, for a message; all 0: none. */
struct lineage_run dependencies_last_step(const struct dependencies *dependencies, uint32_t shard);

/* Adds an R row to the open entry for each txn_dependency_next of `list`. With is_step, a decision
 * or a finish must follow in this entry. */
void dependencies_propose(struct dependencies *dependencies, struct exec_shard *es,
                          struct bytes list, bool is_step);

/* Adds the R row of a presumed abort to the open entry, and deletes another if there are many. */
void dependencies_propose_abort(struct dependencies *dependencies, struct exec_shard *es,
                                struct txn_id id);

/* For a commit that finds no participant at the leader. Returns true if it was aborted here, and
 * this loss is not applied yet: the first shard must then repeat its outcome. */
bool dependencies_refute_abort(struct dependencies *dependencies, struct exec_shard *es,
                               struct txn_id id);

/* For the applied put or delete of an R row. Ignores a damaged one (L11). */
void dependencies_apply(struct dependencies *dependencies, uint32_t shard, const struct row *row);

/* Return the shard to its applied R rows, or to none. */
void dependencies_forget_leadership(struct dependencies *dependencies, uint32_t shard);
void dependencies_clear(struct dependencies *dependencies, uint32_t shard);

/* Compares the rows of some shards. To be called periodically. */
void dependencies_check(struct dependencies *dependencies);

uint64_t dependencies_lost_count(const struct dependencies *dependencies);

/* What a shard does for a split (raft/snapshot/SPLITS.md). The rows are those of
 * base/codec/split_rows.h.
 *
 * The leader that proposes the split entry proposes nothing after it. When the entry is committed,
 * the leader starts a new term, and only then applies it. So each request that was routed by the
 * old table ends as after an election. */
#pragma once

#include "base/codec/split_rows.h"
#include "raft/group/replicas.h"

/* Returns the applied value of `M slots`, until the next entry. Empty: the shard has the slots of
 * its first start, or has no rows. */
struct bytes shard_slot_table(const struct shard *shard);

/* Returns the number of shards in this table, or 0. A node that knows fewer shards may route keys
 * to this shard that it no longer owns (L14). */
uint32_t shard_slots_version(const struct shard *shard);

/* Returns false if the applied rows have no `M split`. *out is valid until the next entry. */
MUST_USE bool shard_pending_split(const struct shard *shard, struct pending_split *out);

/* ---- the parent; see store_holds_split, store_can_clone and store_release_split ---- */

/* See store_expect_split. */
void shard_expect_split(struct shard *shard, bool is_expected);
bool shard_split_needs_flush(const struct shard *shard);
bool shard_can_split_quickly(const struct shard *shard);
bool shard_sweeps_foreign_rows(const struct shard *shard);

bool shard_holds_split(const struct shard *shard);
bool shard_is_flushed_or_held(const struct shard *shard); /* fsm_is_flushed_or_held */
bool shard_can_clone(const struct shard *shard);
void shard_release_split(struct shard *shard);
struct store_meta shard_flushed_position(const struct shard *shard);

/* For the offer of a snapshot that has the row `M split` of this entry. Returns true if the shard
 * has the entry, and has not cloned its rows yet. The entry then counts as committed. */
MUST_USE bool shard_must_clone_first(struct shard *shard, uint64_t index, uint64_t term);

/* ---- the child ---- */

/* Returns the child for which the parent holds its flushes. NULL: there is none, or not yet. */
struct shard *shard_find_child(const struct replicas *replicas, const struct shard *parent);

/* For a replica without rows: the local parent will give it a clone, or its readers need a snapshot
 * from another node, because it is not remote. O(replicas) if it has no rows. */
bool shard_awaits_clone(const struct replicas *replicas, uint32_t id);
bool shard_needs_rows_of_others(const struct replicas *replicas, uint32_t id);

/* False if the rows are absent because the shard awaits its first ones, or is on other nodes.
 * Unlike shard_is_remote, it also works before the catalog is read. */
bool shard_should_have_rows(const struct shard *shard);

/* Lets the shard enter the term if its own is lower. Returns whether its term is durable. */
MUST_USE bool shard_store_term(struct shard *shard, uint64_t term);

/* Like shard_import_begin, but the import gets all its rows from `parent` (store_import_clone). */
void shard_import_clone(struct shard *shard, struct store_import *import, struct shard *parent,
                        store_keeps_fn keeps, struct worker *worker);

/* Starts an election in the next turn, unless a leader is known. */
void shard_campaign(struct shard *shard);

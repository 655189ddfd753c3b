/* The work of a leader for a split (raft/snapshot/SPLITS.md). The catalog entry CATALOG_SPLIT
 * orders it. The N rows of both halves must be exact in the split entry, so the leader counts the
 * upper half in a view, and adds the changes since that view (cache_begin_delta).
 *
 *   idle --order--> awaits the view --> counts --> flushes --> drains --> proposes the split entry
 *
 * Clients are served until the last step. While the shard drains, it admits no new participants of
 * transactions, so that no P row crosses the split. A new leader begins again. */
#pragma once

#include "exec/state/state.h"

struct splitter *splitter_new(struct exec *exec);
void splitter_free(struct splitter *splitter); /* NULL is legal. REQUIRES: its job has ended. */

/* To be called in each turn. Also ends the splits whose children have a majority with rows. */
void splitter_continue(struct splitter *splitter);

/* True from the order of a split until this node has cloned the parent, if it has its rows. An
 * order does not count while the parent has no leader. O(active shards). */
bool splitter_needs_store_worker(const struct splitter *splitter);

/* To be called after each applied entry. */
void splitter_note_applied(struct splitter *splitter, const struct exec_shard *es);

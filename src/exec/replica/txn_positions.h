/* Keeps replica reads and client caches from showing half of a transaction (L15).
 *
 * A node applies each log at its own speed. So it may apply the decision or a finish before the
 * entry with another part of the same transaction. D and F rows name these entries:
 *
 *   - A replica read of such a shard waits until the entry is applied (freshness.h). From then on
 *     the part is complete, or its P row sends the read to the leader.
 *   - CLIENT TRACKING receives the keys of the entry at once. If the log of this node does not
 *     have the entry yet, all keys count as changed. */
#pragma once

#include "base/bytes.h"

struct exec;

/* To be called with the rows of each applied entry, if there are several shards. O(rows). */
void exec_note_txn_positions(struct exec *exec, struct bytes rows);

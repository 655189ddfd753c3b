/* Keeps replica reads and client caches from showing half of a transaction (L15).
 *
 * A node applies each log at its own speed. So it may apply the decision or a finish before the
 * entry with another part of the same transaction. D and F rows name these entries:
 *
 *   - A replica read of such a shard waits until the entry is applied (freshness.h). From then on
 *     the participant is complete, or its P row sends the read to the leader.
 *   - CLIENT TRACKING receives the keys of the entry at once. If the log of this node does not
 *     have the entry yet, all keys count as changed.
 *   - A reply of another leader waits until the entries that it shows are applied here
 *     (REPORT_FLAG_POSITIONS). So the rule above also covers forwarded requests.
 *   - A flush or SWAPDB is reported once for all shards, with the first D or F row that this node
 *     applies. All its participants are locked or complete by then, so no later read shows older
 *     data. */
#pragma once

#include "base/util/assert.h"
#include "base/util/bytes.h"

struct exec;
struct exec_shard;

/* What the D and F rows of all shards have shown about one shard. All zero is valid. */
struct txn_positions {
    /* This node has applied an entry of another shard whose transaction has this entry here. */
    uint64_t needed_index;
    uint64_t flush_index;      /* the P or D row of the newest flush that was reported */
    bool repeats_flush_report; /* A task was reading the older rows when the flush was reported. */
};

/* To be called with the rows of each applied entry that has P or D rows. Returns true if
 * they commit a flush or SWAPDB over several shards, which the caller must not report. O(rows). */
MUST_USE bool txn_positions_note(struct exec_shard *es, uint64_t index, struct bytes rows);

/* A read that has seen less than this log index of the shard is older than a flush or SWAPDB that
 * the outbox has already reported, possibly for another shard. */
uint64_t txn_positions_flush_index(const struct exec *exec, uint32_t shard);

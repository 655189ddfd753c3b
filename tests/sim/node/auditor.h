/* Checks the rows of transactions over several shards in the committed logs
 * (base/codec/txn_rows.h):
 *
 *   - Each position in a D row names an entry with a P row of the same transaction.
 *   - The times of a P row, the decision, the finish and the deletion of the D row increase (L15).
 *   - No row is written twice.
 *
 * It also examines the participants in the memory of the nodes. */
#pragma once

#include "base/util/buf.h"
#include "base/codec/entry.h"

struct cluster;
struct node;

struct auditor {
    struct buf rows; /* struct audited_row */
};

void auditor_fini(struct auditor *auditor);
/* Call for each entry with rows when the first node has applied it. */
void auditor_note_entry(struct auditor *auditor, struct cluster *cluster, uint32_t shard,
                        const struct entry *entry);
/* REQUIRES: all entries were noted, and no transaction runs. */
void auditor_check(const struct auditor *auditor, struct cluster *cluster);

/* Checks that no transactions wait for each other in a cycle. The timeout of their waits would end
 * such a deadlock with an error that clients must accept in most runs. Call in each step. */
void auditor_check_waits(struct cluster *cluster);

/* Returns whether the node has a participant in the shard that has waited this long for its next
 * message, is not prepared, and is not the participant in the first shard. */
bool auditor_finds_idle_participant(const struct node *node, uint32_t shard, uint64_t us);
/* Returns whether a running transaction holds or awaits the lock of the whole shard. */
bool auditor_finds_whole_participant(const struct cluster *cluster, uint32_t shard);
/* Returns the number of key locks that the node has in the shard. */
uint64_t auditor_count_locks(const struct node *node, uint32_t shard);
/* Returns whether no member has a participant, a decision, an unfinished object, a lock or a
 * request that waits for one. */
bool auditor_finds_no_transaction(const struct cluster *cluster);

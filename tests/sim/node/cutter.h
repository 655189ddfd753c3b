/* Takes cuts (ops/cut/cut.h) on all nodes while the faults happen, and reads each one in many
 * small jobs. At the end of the run, each complete cut is compared with the committed log:
 *
 *   - Its catalog entries, counts, keys and elements are the fold of the entries up to its time.
 *   - These entries are exactly those up to its log index in each shard.
 *   - It has every entry that any node had applied when it began. */
#pragma once

#include "base/util/buf.h"
#include "base/util/prng.h"
#include "base/codec/entry.h"

struct cluster;

struct cutters {
    struct cutter *all; /* one for each node; NULL: no cuts in this run */
    struct prng prng;   /* separate, so that the cutters do not change the other random choices */
    struct buf entries; /* struct cutter_entry: the committed ROWS entries, in order per shard */
    struct buf results; /* struct cutter_result: the complete cuts */
    uint64_t failed_count;
    bool needs_last_cut; /* no cut has succeeded since cutters_request_last_cut */
};

void cutters_init(struct cluster *cluster);
void cutters_fini(struct cluster *cluster); /* call before the nodes are closed */
void cutters_step(struct cluster *cluster);
void cutter_hang_up(struct cluster *cluster, int node); /* call before the node stops */

/* Call for each entry with rows when the first node has applied it. */
void cutters_note_entry(struct cluster *cluster, uint32_t shard, const struct entry *entry);

/* Without faults a cut must succeed: cutters_are_idle is false until one has. */
void cutters_request_last_cut(struct cluster *cluster);
bool cutters_are_idle(const struct cluster *cluster);
void cutters_check(struct cluster *cluster);

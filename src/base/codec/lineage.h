/* The lineage of the rows of a shard: which leaders have written them, and up to which index. It
 * shows whether a snapshot has all writes of a follower, although the leader no longer has their
 * entries (raft/core/DIVERGENCE.md).
 *
 *   lineage := run*                                    the newest LINEAGE_RUNS_MAX, oldest first
 *   run     := term:le64 stamp_us:le64 last_index:le64
 *
 * A run has the entries with rows of one term. stamp_us is the time of the first one, and
 * distinguishes two leaders of a term that was used twice. */
#pragma once

#include "base/util/buf.h"

struct fields;

enum { LINEAGE_RUN_SIZE = 24, LINEAGE_RUNS_MAX = 32 };

/* Names the entry at last_index, and so the whole history up to it. All 0: no entry. */
struct lineage_run {
    uint64_t term, stamp_us, last_index;
};

static inline bool lineage_is_same_run(struct lineage_run a, struct lineage_run b)
{
    return a.term == b.term && a.stamp_us == b.stamp_us;
}

void lineage_run_append(struct buf *out, struct lineage_run run);
struct lineage_run lineage_run_read(struct fields *fields);

bool lineage_is_valid(struct bytes lineage);

/* Returns the run of the entry with rows at `index`, cut after this entry. All 0 for the index 0
 * and for one beyond the lineage. */
struct lineage_run lineage_run_up_to(struct bytes lineage, uint64_t index);

/* Adds an entry with rows, which follows all that were added before. */
void lineage_add(struct buf *lineage, uint64_t index, uint64_t term, uint64_t stamp_us);

/* Returns whether `lineage` lacks the newest write of `earlier`. False if it may have forgotten the
 * run of this write. REQUIRES: both are valid. */
bool lineage_lacks(struct bytes lineage, struct bytes earlier);
bool lineage_lacks_run(struct bytes lineage, struct lineage_run wanted);

/* Returns whether this entry with rows is not one of the lineage, which has reached its index.
 * False if the lineage may have forgotten its run. REQUIRES: the lineage is valid. */
bool lineage_excludes(struct bytes lineage, uint64_t index, uint64_t term, uint64_t stamp_us);

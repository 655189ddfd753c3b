/* Clients that check each reply at once, with keys of their own in each shard. Their scripts read
 * or write, and then make many round trips to one shard. Meanwhile the other participants are idle,
 * and their leaders may change. Three inspectors use keys to which every write gives the same new
 * value. The others increment and read counters.
 *
 *   - Each read finds the same value in all equal keys (L13). A lost part of a write breaks this
 *     rule, and so does a read lock that is lost unnoticed.
 *   - A counter does not change between the reads of one script (L13).
 *   - No counter has a higher value in a reply than in the committed entries (L1). */
#pragma once

#include "base/codec/entry.h"
#include "counter.h"
#include "talk.h"

enum { INSPECTORS = 5, INSPECTORS_OF_EQUAL_KEYS = 3, INSPECTOR_SHARDS_MAX = 3 };

struct inspector {
    struct talk talk;
    bool is_waiting;
    bool reads_all_counters; /* Otherwise the values in the reply must be equal. */
};

struct inspectors {
    bool are_drawn;
    struct counter counters[INSPECTOR_SHARDS_MAX]; /* also the hash tags of the other keys */
    uint64_t committed[INSPECTOR_SHARDS_MAX];      /* the highest value of each counter */
    struct inspector all[INSPECTORS];
    uint32_t value; /* of the last write */
};

void inspectors_init(struct inspectors *inspectors, const struct cluster *cluster);
void inspectors_step(struct inspectors *inspectors, struct cluster *cluster);
void inspectors_hang_up(struct inspectors *inspectors, int node); /* call before the node stops */
/* Call for each entry with rows when the first node has applied it. */
void inspectors_note_entry(struct inspectors *inspectors, const struct entry *entry);
bool inspectors_are_idle(const struct inspectors *inspectors);

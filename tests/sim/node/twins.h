/* Clients that show half of a transaction on a replica (L15). The writer increments two counters in
 * different shards by one transaction. Each reader reads them alternately after READONLY.
 *
 *   - On one connection, no reply is lower than an earlier reply for either counter. */
#pragma once

#include "counter.h"
#include "talk.h"

enum { TWIN_READERS = 3 };

struct twin_client {
    struct talk talk;
    int missing_replies;
    uint64_t reads, highest;
};

struct twins {
    bool are_drawn;
    struct counter counters[2];                   /* Their keys are the hash tags. */
    struct twin_client clients[1 + TWIN_READERS]; /* The first one is the writer. */
};

void twins_init(struct twins *twins, const struct cluster *cluster);
void twins_step(struct twins *twins, struct cluster *cluster);
void twins_hang_up(struct twins *twins, int node); /* call before the node stops */

/* Clients that show half of a transaction on a replica or in a cache (L15). The writer increments
 * two counters in different shards by one transaction. Each reader reads them alternately after
 * READONLY. The caches use CLIENT TRACKING instead, and read one counter by requests of one shard
 * or of both.
 *
 *   - On one connection, no reply is lower than an earlier reply for either counter.
 *   - Whenever a cache waits for no reply, it has no value that is lower than an earlier reply. */
#pragma once

#include "counter.h"
#include "talk.h"

enum { TWIN_READERS = 3, TWIN_CACHES = 3 };

struct twin_client {
    struct talk talk;
    int missing_replies;
    uint64_t reads, highest;
    /* Only for caches. */
    uint64_t twin;   /* of the request that waits */
    uint64_t kept;   /* the counter that stays in the cache while the other one is read */
    bool is_optin;   /* Only that counter is cached. */
    bool is_refused; /* A command of CLIENT has failed, because the node has no leader. */
    bool has_value[2];
    uint64_t values[2];
};

struct twins {
    size_t client_count;        /* 0: the run has no twins */
    struct counter counters[2]; /* Their keys are the hash tags. */
    struct counter middle;      /* in a shard between them, if there is one */
    struct twin_client clients[1 + TWIN_READERS + TWIN_CACHES]; /* The first one is the writer. */
};

void twins_init(struct twins *twins, const struct cluster *cluster);
void twins_step(struct twins *twins, struct cluster *cluster);
void twins_hang_up(struct twins *twins, int node); /* call before the node stops */

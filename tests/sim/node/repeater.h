/* A client that sends requests with ONCE while keys are evicted, and repeats them much later. It
 * also writes keys with an expiry, so that every policy finds victims.
 *
 *   - A repeat gets the first reply. It does not get the errors OOM and MISCONF.
 *   - No key is evicted to make room for stored replies.
 *   - The leader uses the maxdata of the files, also while members come and go.
 *   - The data do not grow while they are above maxdata. */
#pragma once

#include "talk.h"
#include "world.h"

enum { REPEATER_TOKENS_MAX = 256 };

/* What a node was like after its last turn. */
struct repeater_view {
    uint64_t opens; /* the life of the node */
    uint64_t evicted;
    uint64_t key_memory_max; /* the most memory that keys have used in this life */
    /* The term in which it leads the only shard, which no task holds; 0: it does not. */
    uint64_t term;
    uint64_t data;
};

struct repeater {
    struct talk talk;
    bool is_waiting;
    int token;                             /* of the request that waits; -1: it has none */
    uint64_t replies[REPEATER_TOKENS_MAX]; /* hash of the first reply; 0: none yet */
    int token_count;
    struct repeater_view views[CLUSTER_NODES_MAX];
};

/* Draws the policy and the limits of all nodes. */
void repeater_limit_nodes(struct cluster *cluster);
void repeater_step(struct repeater *repeater, struct cluster *cluster);
void repeater_hang_up(struct repeater *repeater);

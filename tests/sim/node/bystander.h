/* Checks that a shard without a quorum delays only the requests that need it. The entries of one
 * leader do not reach the other nodes for some seconds, and there are no other faults. Meanwhile
 * the bystander writes to keys of its own in the two other shards, and each reply must come
 * soon, unless a transaction locks one of these shards as a whole. */
#pragma once

#include "counter.h"
#include "talk.h"

struct bystander {
    bool is_drawn;
    struct talk talk;
    uint32_t shard;    /* the shard without a quorum */
    uint64_t until_us; /* it has no quorum until this time */
    uint64_t sent_us;  /* of the request that has no reply yet; 0: none */
};

/* Returns false if the cluster has too few nodes or shards, or faults that cannot be removed. */
bool bystander_init(struct bystander *bystander, struct cluster *cluster);
void bystander_step(struct bystander *bystander, struct cluster *cluster);
void bystander_hang_up(struct bystander *bystander, int node); /* call before the node stops */

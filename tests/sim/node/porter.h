/* Clients that show lost wake-ups. Receivers wait without a timeout for lists in several shards.
 * The sender adds parcels to these lists, alone or in transactions, but only after all earlier
 * parcels were received. So no later write can hide a wake-up that was lost.
 *
 *   - Each parcel is received once, and the run ends only after that.
 *
 * After an error or a lost connection, all porters start again with new keys. */
#pragma once

#include "talk.h"

enum { PORTER_RECEIVERS = 2 };

struct porter {
    struct talk talk;
    int missing_replies;
};

struct porters {
    bool are_drawn;
    struct porter sender, receivers[PORTER_RECEIVERS];
    uint32_t round;     /* part of the names of the keys */
    uint32_t parcel;    /* the number of the last parcel */
    uint32_t under_way; /* bit i: the parcel with the number `parcel - i` is not received yet */
};

void porters_init(struct porters *porters);
void porters_step(struct porters *porters, struct cluster *cluster);
void porters_hang_up(struct porters *porters, int node); /* call before the node stops */
bool porters_are_idle(const struct porters *porters);

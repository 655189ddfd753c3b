/* Clients that show lost wake-ups. Receivers wait without a timeout for lists in several shards.
 * The sender adds parcels to these lists, alone or in transactions, but only after all earlier
 * parcels were received. So no later write can hide a wake-up that was lost.
 *
 *   - Each parcel is received once, and the run ends only after that.
 *
 * After an error or a lost connection, all couriers start again with new keys. */
#pragma once

#include "talk.h"

enum { COURIER_RECEIVERS = 2 };

struct courier {
    struct talk talk;
    int missing_replies;
};

struct couriers {
    bool are_drawn;
    struct courier sender, receivers[COURIER_RECEIVERS];
    uint32_t round;     /* part of the names of the keys */
    uint32_t parcel;    /* the number of the last parcel */
    uint32_t under_way; /* bit i: the parcel with the number `parcel - i` is not received yet */
};

void couriers_init(struct couriers *couriers);
void couriers_step(struct couriers *couriers, struct cluster *cluster);
void couriers_hang_up(struct couriers *couriers, int node); /* call before the node stops */
bool couriers_are_idle(const struct couriers *couriers);

/* A key that clients only increment, and what they have learned about it. A value identifies one
 * state of the key, so each reply can be compared with earlier replies of all clients. */
#pragma once

#include "base/util/buf.h"

struct cluster;

struct counter {
    char key[16];
    uint32_t shard;
    uint64_t sent;        /* number of increments that were sent */
    struct buf sightings; /* struct sighting: replies with a higher value than all earlier ones */
    struct buf results;   /* one byte for each value: an increment has returned it */
};

void counter_init(struct counter *counter, const struct cluster *cluster, uint32_t shard);
void counter_fini(struct counter *counter);

/* Records that a client has received this value. No two increments may have the same result. */
void counter_note_read(struct counter *counter, struct cluster *cluster, uint64_t value);
void counter_note_increment(struct counter *counter, struct cluster *cluster, uint64_t value);

/* Return the highest value that is known to be committed before this time, or up to this index. */
uint64_t counter_value_before(const struct counter *counter, uint64_t us);
uint64_t counter_value_up_to(const struct counter *counter, uint64_t index);

/* The keys at which the transactions that this node coordinates have met an older one, and had to
 * start again. A lock covers a name in all databases, so all keys have the database 0. */
#pragma once

#include "server/stats/top_keys.h"

/* The owner sets the first two fields, and all others to zero. */
struct conflicts {
    const struct slot_rules *slot_rules; /* borrowed; may be NULL */
    uint64_t hash_seed;
    struct top_keys *top; /* NULL until it is first needed */
    uint64_t halved_us;
};

void conflicts_fini(struct conflicts *conflicts);

/* Times are microseconds since boot. */
void conflicts_record(struct conflicts *conflicts, struct bytes key, uint64_t now_us);

/* Returns the keys with their numbers of conflicts, which are halved each minute. */
const struct top_keys *conflicts_keys(struct conflicts *conflicts, uint64_t now_us);

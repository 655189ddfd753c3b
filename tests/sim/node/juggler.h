/* Clients that move short-lived values of all types between shards. Their keys and elements expire,
 * and may be evicted, while transactions lock them. No model follows the values. But the nodes
 * check their invariants, their rows must be equal in the end, and:
 *
 *   - No request gets CROSSSLOT.
 *   - Without faults, the count of the database becomes the number of its keys. */
#pragma once

#include "talk.h"

enum { JUGGLERS = 2 };

struct jugglers {
    bool are_drawn;
    bool needs_count; /* DBSIZE and KEYS have not agreed since jugglers_read_back */
    struct juggler {
        struct talk talk;
        int missing_replies;
        bool is_counting;
    } all[JUGGLERS];
};

void jugglers_init(struct jugglers *jugglers);
void jugglers_step(struct jugglers *jugglers, struct cluster *cluster);
void jugglers_hang_up(struct jugglers *jugglers, int node); /* call before the node stops */
void jugglers_read_back(struct jugglers *jugglers);
bool jugglers_are_idle(const struct jugglers *jugglers);

/* Waits until a replica has applied all entries that were committed at some time. A ReadIndex
 * round, or on the leader a heartbeat round, shows which entries these are (L9). */
#pragma once

#include "ops/cut/cut.h"

/* All zero is the beginning. */
struct catch_up {
    uint64_t lead_term, round; /* the heartbeat round, if this node leads */
    bool has_commit;
    uint64_t commit; /* with has_commit: the wait ends when this index is applied */
};

/* Returns whether the wait is over. since_us is in microseconds since boot. Sets *needs_turn if the
 * next turn has to send a request. */
bool catch_up_continue(struct catch_up *own, const struct cuts_options *options, uint32_t id,
                       uint64_t since_us, bool *needs_turn);

/* Group commit for the finishes of parts. No reply waits for a finish, but its entry costs messages
 * and a sync on each node, and the next request would wait behind these. So a committed part keeps
 * its locks until this node proposes another entry, but for 2 ms at most. The finish then shares
 * the sync and the writes to the sockets with this entry.
 *
 * A delay is useless if the next request needs the same keys. So a request that waits for a lock
 * ends the delay, and no finish is delayed for a while. */
#pragma once

#include <stdint.h>

#include "base/assert.h"
#include "base/list.h"

struct exec;
struct part;

enum { FINISH_DELAY_US = 2000, FINISH_PAUSE_US = 50000 };

struct finish_group {
    struct list parts; /* part.waiting_link; their state is PART_DECIDED */
    uint64_t due_us;
    uint64_t paused_until_us;
};

/* The group delays nothing until finish_group_enable is called. */
void finish_group_init(struct finish_group *group);
void finish_group_enable(struct finish_group *group);

/* Adds a part that has just received its outcome. Returns false if it must finish at once. */
MUST_USE bool finish_group_add(struct finish_group *group, struct part *part);

/* Moves all parts to the end of `ready` if they must finish in this turn. To be called after the
 * requests of the turn, and before its entries are proposed. */
void finish_group_take_due(struct finish_group *group, const struct exec *exec, struct list *ready);

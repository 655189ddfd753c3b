/* The servers that may take the place of a side: the other members of a cluster of Quoin, or the
 * replicas of a Redis. They are contacted with the login of this side. */
#pragma once

#include "sentinels.h"

struct group {
    struct side *others; /* connected */
    size_t count;
    /* Why a server that seems to run is not among them. TOOL_OK: there is no such server. */
    struct failure missing;
};

/* `view` adds the replicas that a Sentinel lists, and may be NULL. */
MUST_USE bool group_open(struct group *group, struct side *side, const struct sentinel_view *view);
void group_close(struct group *group); /* also after a failure, and if all is zero */

/* Returns whether the master of `replica` is a member of the cluster of `quoin`. */
bool group_has_master_of(struct side *quoin, const struct side *replica);

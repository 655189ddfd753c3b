/* A fence makes a server refuse all writes: min-replicas-to-write has a value that no master can
 * meet. This value is also the only record of a switch, so it has the decimal digits
 *
 *   1 TTTTTTT OO        T: the tag of the target; O: the value before the switch */
#pragma once

#include "side.h"

/* Returns a number other than 0 that identifies a cluster of Quoin, or a process of Redis. */
uint64_t fence_tag_of(const struct side *target);

MUST_USE bool fence_read(struct side *side, uint64_t *tag); /* 0: there is no fence */
MUST_USE bool fence_read_replicas_min(struct side *side, uint64_t *count); /* without a fence */

/* These functions may be repeated. They do not change the configuration file. */
MUST_USE bool fence_set(struct side *side, uint64_t tag);
MUST_USE bool fence_lift(struct side *side);

/* Saves the settings for a restart. Returns false if the server has no file or cannot write it. */
bool fence_save(struct side *side);

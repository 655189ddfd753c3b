/* What the catalog says about an import, for the components outside of exec. */
#pragma once

#include "exec/state/request.h"

struct upstream_position;
struct upstream_target;

/* Copy the applied catalog entries of the upstream (base/codec/upstream.h). The text of the target
 * is valid until an entry is applied. */
void following_get_target(const struct exec *exec, struct upstream_target *target);
void following_get_position(const struct exec *exec, uint32_t shard,
                            struct upstream_position *position);

/* Returns the error for clients while an import has left any shard incomplete, or NULL.
 * O(shards). */
const char *following_loading_error(const struct exec *exec);
/* Returns whether a shard that this turn visits (raft/group/active_set.h) follows an upstream, or
 * has been left incomplete by one. */
bool following_in_active_shard(const struct exec *exec);
#define EXEC_LOADING "LOADING Redis is loading the dataset in memory"

static inline bool following_is_loading(const struct exec *exec)
{
    return following_loading_error(exec) != NULL;
}

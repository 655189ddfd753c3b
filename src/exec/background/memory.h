/* Limits the memory of keys and values: pages objects out, and frees garbage on a helper thread. */
#pragma once

#include "exec/state/state.h"

/* Pages out objects if there are too many, and frees garbage. To be called at the end of a turn,
 * when only suspended runs still have pointers to objects. */
void exec_reduce_memory(struct exec *exec);

/* Keeps the largest value of the open entry in memory for a few seconds, if it is large. The value
 * that was kept before may then be paged out. For the batches of an upstream: a value near or above
 * maxmemory would otherwise be paged out after each batch, and be loaded again for the next one.
 * O(changes of the entry). */
void exec_keep_largest_changed_value(struct exec_shard *es);

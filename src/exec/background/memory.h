/* Limits the memory of keys and values: pages objects out, and frees garbage on a helper thread. */
#pragma once

#include "exec/internal.h"

/* Pages out objects if there are too many, and frees garbage. To be called at the end of a turn,
 * when only suspended runs still have pointers to objects. */
void exec_reduce_memory(struct exec *exec);

/* Returns the number of big values and flushed objects that the helper thread has not received
 * yet. */
uint64_t exec_garbage_count(const struct exec *exec);
uint64_t exec_garbage_count_of_shard(const struct exec_shard *es);

/* Limits the memory of keys and values: pages objects out, and frees garbage on a helper thread. */
#pragma once

#include "exec/state/state.h"

/* Pages out objects if there are too many, and frees garbage. To be called at the end of a turn,
 * when only suspended runs still have pointers to objects. */
void exec_reduce_memory(struct exec *exec);

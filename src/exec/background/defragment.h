/* Defragmentation of the memory of all objects, a few in each turn (cache_defragment). */
#pragma once

#include "exec/state/state.h"

/* Begins a pass that moves objects, so that the allocator can return memory to the kernel. The pass
 * uses about a tenth of the loop's processor time, or almost half of it if it is urgent. Has no
 * effect while a pass is active. */
void defragment_begin(struct exec *exec, bool is_urgent);
bool defragment_is_active(const struct exec *exec);
/* Returns the bytes between small objects, which the allocator counts as used. Lent shards are left
 * out, because their objects cannot move. */
uint64_t defragment_unused_memory(const struct exec *exec);

/* ---- for exec/ ---- */

/* Continues the pass over all objects, if there is one. Called at the end of a turn. */
void defragment_continue(struct exec *exec);

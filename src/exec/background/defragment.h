/* Defragmentation of the memory of all objects, a few in each turn (hot_defragment). */
#pragma once

#include "exec/state/state.h"

/* Continues the pass over all objects, if there is one. Called at the end of a turn. */
void exec_continue_defragmentation(struct exec *exec);

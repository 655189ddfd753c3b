/* Implements fsm/leveldb/kv.h in memory, by btree.h. Nothing survives the process, and no function
 * fails, except the opening of a database that does not exist.
 *
 * Other threads may see a part of a batch whose `write` has not returned, so that they never wait
 * for a large one. The store permits this: its frozen row buffer hides these rows from reads and
 * views, and no export or sweep begins during a flush. */
#pragma once

#include "fsm/leveldb/kv.h"

struct kv_env *kv_temporary_new(void);
/* REQUIRES: every database that env has opened is closed. NULL is legal. */
void kv_temporary_free(struct kv_env *env);

/* Implements fsm/leveldb/kv.h in memory, for the memory-only mode. Nothing survives the process.
 *
 * In this mode a shard writes only few rows: the log position, the databases, and the records of
 * the cluster. So each write copies the list of all rows, and snapshots and iterators keep the list
 * that was valid when they were created. */
#pragma once

#include "fsm/leveldb/kv.h"

struct kv_env *kv_temporary_new(void);
/* REQUIRES: every database that env has opened is closed. NULL is legal. */
void kv_temporary_free(struct kv_env *env);

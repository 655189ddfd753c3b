/* Finds keys for eviction that are not in memory. Only evict.c uses this header. */
#pragma once

#include "exec/state/state.h"

struct victim_search;

/* Starts to read the next slice of keys, unless a search is active. wanted: bytes that should be
 * evicted. Returns false if the last pass through all keys has found none that may be evicted. */
bool victim_search_continue(struct exec_shard *es, uint64_t wanted);

/* Evicts the found keys that are loaded now. */
void victim_search_evict(struct exec_shard *es);

void victim_search_free(struct exec_shard *es);

/* Finds keys for eviction that are not in memory. Only evict.c uses this header. */
#pragma once

#include "exec/state/state.h"

struct victim_search;

/* Starts to read the next slice of keys, unless a search is active. wanted: bytes that should be
 * evicted. Returns false if the last pass through all keys has found none that may be evicted. */
bool exec_search_victims(struct exec_shard *es, uint64_t wanted);

/* Evicts the found keys that are loaded now. */
void exec_evict_found_victims(struct exec_shard *es);

void exec_free_victim_search(struct exec_shard *es);

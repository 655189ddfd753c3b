/* Eviction deletes keys when the data reach their limit (maxmemory-policy). Only the leader of a
 * shard evicts: each eviction is a delete in the log, so all nodes have the same keys.
 *
 * Two limits may apply (struct exec_limits):
 *
 *   data_max             bytes of all keys and values, in memory or not
 *   evicts_from_memory   memory_max also limits the memory of objects by eviction, not by paging
 *
 * The tokens of ONCE are never evicted, and data_max counts them only if the rows are in memory.
 * Their part of memory_max is limited, so they cannot push out all keys (evict_token_memory_max).
 *
 * Keys in memory are evicted at once, before the request that needs the room. Keys that are not in
 * memory must first be found and loaded (victim_search.c), so requests may have to wait. */
#pragma once

#include "exec/state/request.h"

/* Returns whether the data have reached their limit and no key can be evicted. Commands that add
 * data then get the error EXEC_NO_ROOM. */
bool evict_is_full(const struct exec *exec);
/* Returns whether the data of all shards have shrunk, or were within their limits, after this time
 * (microseconds since boot). */
bool evict_has_progressed(const struct exec *exec, uint64_t since_us);

#define EXEC_NO_ROOM "OOM command not allowed when used memory > 'maxmemory'."

/* ---- for exec/ ---- */

enum exec_room {
    ROOM_FREE,
    ROOM_AWAITED, /* keys are being evicted: the request must wait */
    ROOM_NONE,    /* no key can be evicted: the request gets the error EXEC_NO_ROOM */
};

/* Evicts keys until the shard has room for new data. To be called before a request that adds data.
 * REQUIRES: leader_may_change_shard. */
enum exec_room evict_make_room(struct exec_shard *es);

/* Evicts keys of all shards that the requests of the turn have not evicted, and those that were
 * found in LevelDB. */
void evict_in_background(struct exec *exec);

/* Returns whether the data have reached their limit, and the policy permits no eviction. */
bool evict_is_shard_full(const struct exec_shard *es);

/* To be called for each applied entry, whichever node has executed it. */
void evict_record_entry(struct exec_shard *es, size_t size);

/* Deletes a key in memory. */
void evict_key_of_object(struct exec_shard *es, struct keyspace *keyspace, struct object *object);

/* Returns the memory that the tokens of ONCE may use in the shard. Further tokens are paged out. */
uint64_t evict_token_memory_max(const struct exec_shard *es);

/* Returns the memory of all objects without the keys whose eviction is not applied yet, and without
 * the tokens above evict_token_memory_max. */
uint64_t evict_remaining_memory(const struct exec *exec);

void evict_free(struct exec_shard *es);

/* Returns the sizes that count towards the limits. REQUIRES: the shard has no open entry. */
struct shard_sizes evict_measure_sizes(const struct exec_shard *es);

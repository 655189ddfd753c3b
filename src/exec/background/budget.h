/* Limits the memory of keys and values: pages objects out, and frees garbage on a helper thread. */
#pragma once

#include "exec/state/request.h"

struct entry;
struct task;

/* Returns whether the data need more than half of the memory for objects. They may then soon exceed
 * this memory, so that reads find cold keys. False if keys are evicted instead. */
bool budget_expects_cold_keys(const struct exec *exec);
/* Reduces the memory for objects, because other components need a part of maxmemory. At most half
 * of it can be reserved. */
void budget_reserve(struct exec *exec, uint64_t size);

/* ---- for exec/ ---- */

/* Pages out objects if there are too many, and frees garbage. To be called at the end of a turn,
 * when only suspended tasks still have pointers to objects. */
void budget_reduce(struct exec *exec);

/* Keeps the largest value of the open entry in memory for a few seconds, if it is large. The value
 * that was kept before may then be paged out. For the batches of an upstream: a value near or above
 * maxmemory would otherwise be paged out after each batch, and be loaded again for the next one.
 * O(changes of the entry). */
void budget_keep_largest_changed_value(struct exec_shard *es);

/* ---- memory for keys that no client waits for; each function is O(shards) ---- */

/* Returns how many bytes may be loaded before anything is paged out or evicted. */
uint64_t budget_free_for_objects(const struct exec *exec);

/* Returns whether shards that other nodes lead may get further objects although the memory is full.
 * On a node that also leads shards, they may use only a part of the memory in this way. */
bool budget_may_replace_followed_objects(const struct exec *exec);

/* True if the shard has applied enough rows to its objects in this turn, so that its further
 * entries should wait for the next turn. False if they are too many to wait. */
bool budget_should_mirror_later(const struct exec_shard *es);

/* Returns the argument for cache_mirror_entry, with the room that is left in this turn, and counts
 * the entry as work of this turn. `rows` is from large_entry_rows_for_memory. Returns NULL if the
 * objects must be dropped instead: without warm-keys, or if the turn would become too long. */
struct cache_mirror *budget_get_mirror(struct exec_shard *es, const struct entry *entry,
                                       struct bytes rows);

/* Pages out what had to stay at the end of the last turn, because a suspended task used the objects
 * of the shard. REQUIRES: no task holds the shard. */
void budget_page_out_postponed(struct exec_shard *es);

/* The same for the task that holds the shard, before the next command of its transaction or script.
 * So these commands together may read more than fits into memory. */
void budget_page_out_between_commands(struct task *task);

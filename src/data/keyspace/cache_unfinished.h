/* An *unfinished object* has E rows in the log, but no K row names it yet: a page index that is
 * being built, or a value that arrives from another shard. An M row names it meanwhile, so that its
 * rows can be swept if it is never finished (fsm/store/FORMAT.md). exec/state/unfinished.h decides
 * when that is the case.
 *
 * The changes need an open entry without a savepoint. */
#pragma once

#include "data/keyspace/cache.h"

/* Returns a new object id, and puts its M row. */
uint64_t cache_begin_object(struct object_cache *cache);

/* Deletes the M row. The same entry must put a K row that names the object. */
void cache_finish_object(struct object_cache *cache, uint64_t id);

/* For any object that no K row names any more. Adds a row to the open entry that makes each node
 * delete the E rows with this id later (a G row; fsm/store/sweep.h). */
void cache_sweep_object(struct object_cache *cache, uint64_t object_id);

/* Replaces the M row by a G row. REQUIRES: the M row is applied, and no unapplied entry changes
 * it. */
void cache_discard_object(struct object_cache *cache, uint64_t id);

/* Updates cache->unfinished if this is such an M row, and returns whether it is one. */
bool cache_apply_unfinished_row(struct object_cache *cache, const struct row *row);

/* Returns the id in the key of such an M row, or 0 for any other key. */
uint64_t unfinished_id_of_row(struct bytes row_key);

/* Appends the range [from, to) of the keys of these rows. */
void unfinished_append_key_range(struct buf *from, struct buf *to);

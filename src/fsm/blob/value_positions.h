/* A cache with the positions of large values in blob files.
 *
 * Looking up a key in LevelDB takes several times as long as reading its value from the page cache.
 * With this cache, the event loop reads such a value itself, without LevelDB and without a helper
 * thread. All databases of a process share one cache. It contains no keys, but 80 bits of a hash
 * for each key, so the wrong value would be found once in 10^17 lookups.
 *
 * A position is valid while LevelDB has the same value for its key. So each database passes the
 * changes of its batches to value_positions_apply. Readers add the positions that they have found
 * in LevelDB, unless a batch was written in the meantime (kv_values.c).
 *
 * Any thread may call these functions. Only helper threads wait for the lock. */
#pragma once

#include "fsm/blob/value_block.h"

struct value_positions;

/* One entry of the cache, and one change of a batch. */
struct value_position {
    uint64_t hash; /* of the key, with the number of its database as the seed */
    uint32_t checksum;
    uint32_t offset;
    uint32_t file : 31;    /* 0: the key has no large value */
    uint32_t is_plain : 1; /* see struct value_place */
    uint16_t size;         /* size of the value */
    uint16_t check;        /* 16 bits of another hash of the key */
};

/* size_max: see value_positions_set_size_max. */
struct value_positions *value_positions_new(uint64_t size_max);
void value_positions_free(struct value_positions *positions); /* NULL is legal */

/* Sets how much memory the cache may use, in bytes. If it uses more, or with 0, it returns no
 * positions until the next batch or the next reader has emptied it. With 0, it stays empty. */
void value_positions_set_size_max(struct value_positions *positions, uint64_t size_max);
uint64_t value_positions_memory(const struct value_positions *positions);
bool value_positions_is_enabled(const struct value_positions *positions);

/* Returns the entry for a key. place NULL: the key has no large value. A value that is too large
 * for the cache is treated in the same way. */
struct value_position value_position_of(uint64_t database, struct bytes key,
                                        const struct value_place *place);

/* Finds the value of a key. Returns false if the cache does not contain the key, or if another
 * thread is changing the cache. */
MUST_USE bool value_positions_find(struct value_positions *positions, uint64_t database,
                                   struct bytes key, struct value_place *place);

/* Lets the processor fetch the entries that value_positions_find will most likely read. */
void value_positions_prefetch(struct value_positions *positions, uint64_t database,
                              struct bytes key);

/* Applies the changes of a batch that LevelDB has written, in their order. `changes` must contain
 * all K rows of the batch. */
void value_positions_apply(struct value_positions *positions, const struct value_position *changes,
                           size_t count);
/* Empties the cache, after a batch of which the changes were not recorded. This can take longer
 * than all other functions, so the event loop does not call it. */
void value_positions_clear(struct value_positions *positions);

/* Adds positions that were found in LevelDB. Adds none if another thread is changing the cache, or
 * if *version is not `expected`. The version is checked after the cache was locked, so no batch
 * that begins later can be overtaken. */
void value_positions_add(struct value_positions *positions, const struct value_position *found,
                         size_t count, const _Atomic uint64_t *version, uint64_t expected);

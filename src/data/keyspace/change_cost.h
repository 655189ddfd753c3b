/* The cost of a change: an estimate of the bytes of memory that a node needs until the change is
 * flushed. The functions of cache.h add it to cache->change_cost, and the call that has made the
 * change takes it from there (commands/core/call_budget.c).
 *
 * Each byte of a row is in the log entry, and in an object or the block of a blob file. A small row
 * is also in the batch and in the memtable of LevelDB. And each row has a place in the tree of the
 * row buffer and in the skip list of the memtable. Measured on a follower: an element of a list
 * with 10 bytes has a row of 36 bytes, and needs 194 bytes. */
#pragma once

#include <stdint.h>

enum {
    CHANGE_COST_OF_BYTE = 2,
    CHANGE_COST_OF_SMALL_BYTE = 2, /* in addition, for the bytes that LevelDB gets */
    CHANGE_COST_OF_ROW = 64,
    /* In addition, for a name in the change stream. Its buffer grows in many steps, and is then in
     * memory twice, before it is copied to the entry and to the log. */
    CHANGE_COST_OF_NAME_BYTE = 3,
    CHANGE_SMALL_ROW_MAX = 512, /* LevelDB has only a pointer to a larger value. */
    CHANGE_SHORT_ROW_SIZE = 36, /* of a short element, or of a key without its name and value */
};

/* Returns the cost of `count` rows that have `size` bytes together. */
static inline uint64_t change_cost_of_rows(uint64_t size, uint64_t count)
{
    uint64_t small = size < count * CHANGE_SMALL_ROW_MAX ? size : count * CHANGE_SMALL_ROW_MAX;
    return size * CHANGE_COST_OF_BYTE + small * CHANGE_COST_OF_SMALL_BYTE +
           count * CHANGE_COST_OF_ROW;
}

/* The same for elements that have no rows yet, and need `memory` bytes in their object. */
static inline uint64_t change_cost_of_elements(uint64_t memory, uint64_t count)
{
    uint64_t least = count * CHANGE_SHORT_ROW_SIZE;
    return change_cost_of_rows(memory > least ? memory : least, count);
}

/* The same for the bytes of a string. Its chunks need no large block of a blob file, and its object
 * displaces other objects, if maxmemory has room for any. No other change of this size costs less.
 */
static inline uint64_t change_cost_of_string(uint64_t size)
{
    uint64_t small = size < CHANGE_SMALL_ROW_MAX ? size : CHANGE_SMALL_ROW_MAX;
    return size + size / 4 * 3 + small * CHANGE_COST_OF_SMALL_BYTE;
}

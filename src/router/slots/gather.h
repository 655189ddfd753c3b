/* Merges the replies of several shards to a command for the whole database, such as KEYS. Each
 * shard executes the same command for its own keys. */
#pragma once

#include "base/resp/resp_reader.h"
#include "base/resp/resp_reply.h"
#include "router/slots/slot_map.h"

/* The option COUNT of SCAN. A larger COUNT has the same effect as the maximum. */
enum { GATHER_SCAN_COUNT_DEFAULT = 10, GATHER_SCAN_COUNT_MAX = 100000 };

/* A cursor of SCAN is a slot, followed by a permutation of the upper bits of the hash of a key. It
 * has 46 bits, because Lua and PHP print only 14 digits of a double. */
enum { SCAN_CURSOR_HASH_BITS = 32 };

enum gather_rule {
    /* Numbers are added up (DBSIZE), and arrays are appended to each other (KEYS). The first bulk
     * string is the result (RANDOMKEY). */
    GATHER_BY_TYPE,
    /* A cursor and keys (SCAN). The next shard is needed only if the cursor has left this one. */
    GATHER_CURSORS,
    /* A digest or an array of digests (DEBUG DIGEST). Those at the same place are added up. */
    GATHER_DIGESTS,
    /* A number or an array of numbers (WAIT, WAITAOF). The lowest one of each place is kept. */
    GATHER_MINIMA,
};

/* The command needs `count` shards, from `first` on. They are in the order of their ids, in which
 * shard 0 follows the last shard. For GATHER_CURSORS, they are in the order of their slots. */
struct gather_plan {
    enum gather_rule rule;
    uint32_t first, count;
    uint32_t shard_count; /* of the cluster, when the plan was made */
    /* For GATHER_CURSORS: the result is complete with so many keys; the shards of the cursors. */
    size_t keys_wanted;
    const struct slot_map *slot_map;
};

/* The caller sets `plan`, and all other fields to zero. */
struct gather {
    struct gather_plan plan;
    enum resp_type type;  /* of the result; it is in `last` unless it is an integer or an array */
    int64_t sum;          /* of the numbers */
    uint64_t cursor;      /* of the last reply */
    struct buf elements;  /* of the arrays */
    size_t element_count; /* number of elements in `elements` */
    struct buf last;      /* the last reply of any other type, or the sum of the digests */
};

/* Returns the shard that follows `shard` in the plan; SLOT_MAP_END after the last one. */
uint32_t gather_plan_next(struct gather_plan plan, uint32_t shard);

/* Adds the reply of a shard. Returns true if the result is complete: after the last shard of the
 * plan, after an error, and if the rule needs no further shard. */
bool gather_add(struct gather *gather, uint32_t shard, struct bytes reply);

/* Writes the merged reply, and calls gather_free. */
void gather_finish(struct gather *gather, struct reply *reply);

/* Frees the buffers, and sets the struct to zero. */
void gather_free(struct gather *gather);

/* The groups of a running log, in a table without gaps. A walk over the table therefore takes time
 * for the groups that it has, however high their ids are.
 *
 * Three versions of a group's state exist at the same time: `collected` includes the collecting
 * batch, `submitted` the batch that was handed over last, and `spans` the batch that was written
 * last. */
#pragma once

#include "raft/wal/live.h"
#include "raft/wal/terms.h"
#include "raft/wal/wal.h"

/* The state of one group that the first batch of each segment repeats. */
struct wal_opening_state {
    bool exists; /* false: the group is not added yet; the other fields are empty */
    struct wal_hard_state hard;
    struct wal_position base;
    struct wal_position flushed;
    struct buf members;
};

struct wal_group {
    uint32_t id;
    bool changed;                       /* `collected` differs from `submitted` */
    struct wal_opening_state collected; /* the state after the collecting batch */
    /* The state after the last submitted batch. The first batch of the next segment contains this
     * state. */
    struct wal_opening_state submitted;
    struct wal_terms terms; /* the term of each index above the collected log start */
    /* The last index, including the collecting batch; the log start if there are no entries. */
    uint64_t last;
    /* The segments that contain live entries, as of the last written batch. */
    struct wal_spans spans;
};

/* All zero is valid and empty. */
struct wal_groups {
    struct wal_group *items; /* in no order; an insertion may move them */
    uint32_t count;
    uint16_t places[WAL_GROUPS_MAX]; /* by id: 1 + the index in `items`; 0: the id has no item */
};

void wal_groups_fini(struct wal_groups *groups);

/* Returns NULL if the table has no such group. Any id is legal. */
static inline struct wal_group *wal_groups_find(const struct wal_groups *groups, uint32_t id)
{
    bool is_found = id < WAL_GROUPS_MAX && groups->places[id] != 0;
    return is_found ? &groups->items[groups->places[id] - 1] : NULL;
}

/* Returns a new item, which is zero except for its id. REQUIRES: the table lacks this id. */
struct wal_group *wal_groups_insert(struct wal_groups *groups, uint32_t id);

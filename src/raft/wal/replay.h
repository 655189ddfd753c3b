/* Applies the records of valid batches to the state of each group. Files and checksums are handled
 * in scan.h. */
#pragma once

#include "raft/wal/format.h"
#include "raft/wal/live.h"

struct wal_replay_group {
    /* Entries in the order of the log until wal_replay_finish sorts them. */
    struct wal_group_state state;
    struct wal_spans spans;
    uint64_t top;    /* the largest index in entries; 0 if there are none */
    size_t capacity; /* capacity of state.entries */
    bool in_order;   /* the entries are sorted by index */
};

struct wal_replay {
    struct wal_replay_group *groups; /* by id; all zero where no group exists */
    uint32_t group_end;              /* 1 + the highest id of a group that exists; 0: no group */
    uint32_t group_count;            /* the groups that exist */
    bool has_opening;                /* an opening was replayed, which has created the groups */
    uint64_t store_id;
};

/* The replay begins without groups. */
void wal_replay_init(struct wal_replay *replay, uint64_t store_id);
/* Frees everything that wal_replay_move_to_recovery has not moved. */
void wal_replay_fini(struct wal_replay *replay);

/* Creates an empty group. REQUIRES: the id is below WAL_GROUPS_MAX, and has no group. */
void wal_replay_add_group(struct wal_replay *replay, uint32_t id);

/* Replays all records of one batch. `opens` is true if the batch is the first one of its segment.
 * On an error the replay is unusable, and `error` contains the reason without file and offset. */
MUST_USE enum wal_err wal_replay_batch(struct wal_replay *replay, uint64_t segment, bool opens,
                                       struct bytes records, struct buf *error);

/* Sorts the entries of each group, deletes duplicates, and returns an error if an entry is missing.
 * Call it after the last batch. */
MUST_USE enum wal_err wal_replay_finish(struct wal_replay *replay, struct buf *error);

/* Moves the states of the groups to a new recovery. */
struct wal_recovery *wal_replay_move_to_recovery(struct wal_replay *replay);

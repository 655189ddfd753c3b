/* One part of a transaction, from its first step to its end. Only this folder uses this header.
 *
 *   ACTIVE --PREPARE--> ASKED --> PROPOSED --applied--> PREPARED <-- a P row of another leader
 *     |                   |          |                     |
 *     |                   |          +------OUTCOME--------+--> DECIDED --> FINISHING --applied--+
 *     |                   +--it has only read-----------------------------------------------+    |
 *     +--abort--> ENDING --------------------------------------------------------------> (freed) |
 *     +--parts_commit--------------------------------------------------------------------^ <-----+
 *
 * ASKED, DECIDED and ENDING wait until the shard can be used. */
#pragma once

#include "base/util/hash_index.h"
#include "data/keyspace/hot_held.h"
#include "exec/participant/parts.h"
#include "exec/state/state.h"

enum part_state {
    PART_ACTIVE,
    PART_ENDING,
    PART_ASKED,
    PART_PROPOSED,
    PART_PREPARED,
    PART_DECIDED,
    PART_FINISHING,
};

struct part {
    struct hash_node by_id;
    struct list link;         /* parts->all */
    struct list waiting_link; /* parts->waiting */
    struct parts *parts;
    struct txn_id id;
    enum part_state state;
    uint64_t node;      /* of the coordinator, or of the last OUTCOME; 0: unknown */
    uint64_t term;      /* in which this node has created the part; 0: it comes from a P row */
    uint64_t time_us;   /* for the TTLs of all its commands */
    uint64_t active_us; /* its last message or result, since boot */
    uint64_t gap_size;  /* call.gap_size */
    struct lock_user locks;
    struct held_changes held;
    struct buf position; /* of an upstream (upstream_position.h); empty: none */
    struct step *step;   /* that runs or waits; a whole part keeps it between its messages */
    struct read_round confirmation; /* for the vote of a part that has only read */
    bool has_time;                  /* Its first step has fixed time_us. */
    bool has_changes;
    bool has_failed; /* A command has ended with fails_run, so the changes may be incomplete. */
    bool owes_vote;

    struct buf row; /* the value of the applied P row; empty: there is none */
    bool commits;
    struct buf positions;  /* the value of the F row */
    uint64_t finish_index; /* of the entry that deletes the P row */
    /* Hot memory does not have the changes, so a commit uses the rows of the P row. */
    bool is_only_row;
};

struct parts {
    struct exec *exec;
    struct txn_wire *wire;
    struct parts_coordinators coordinators;
    struct hash_index by_id;
    struct list all;
    struct list waiting; /* the parts that wait until their shard can be used */
    struct list steps;   /* also those whose part has ended */
    struct decisions *decisions;
    bool has_busy_runs; /* In this turn, the run of a whole part refuses requests with BUSY. */
    uint64_t background_count; /* how often the background work of a turn has begun */
    uint64_t check_us;         /* when the silent parts are checked again */
};

static inline struct exec_shard *shard_of_part(const struct part *part)
{
    return part->locks.es;
}

/* Returns whether the part may have a P row. Only its first shard can end such a part. */
static inline bool part_is_logged(const struct part *part)
{
    return part->state >= PART_PROPOSED;
}

struct part *part_new(struct parts *parts, struct exec_shard *es, struct txn_id id,
                      struct txn_age age, bool is_whole);
struct part *part_find(const struct parts *parts, struct txn_id id, uint32_t shard);

/* Releases the locks, and frees the part. REQUIRES: hot memory has none of its changes. */
void part_free(struct part *part);

/* Sends the message with the id and the shard of the part to part->node. */
void part_send(const struct part *part, struct txn_message message);

/* Ends a part that is not logged, and drops its changes. A step or a PREPARE that is not answered
 * yet gets this status and payload. May free the part. */
void part_abort(struct part *part, enum txn_status status, struct bytes payload);

/* These functions begin the transitions of PREPARE and OUTCOME. They may free the part. */
void part_prepare(struct part *part);
void part_decide(struct part *part, bool commits, struct bytes positions);

/* Answers the PREPARE of a logged part with this error. The coordinator then aborts. */
void part_refuse_vote(struct part *part, struct bytes error);

/* Tries the transition for which the part waits. May free the part. */
void part_continue(struct part *part);

/* See parts_commit. Opens the entry, moves the changes into it, and frees the part. `added_size` is
 * what the caller will add to the entry. Returns false if the shard cannot be used now. */
MUST_USE bool part_commit(struct part *part, size_t added_size);

/* For the applied put and delete of a P row. A part that this node does not have is created. */
void part_apply_put(struct parts *parts, struct exec_shard *es, struct txn_id id,
                    struct bytes value);
void part_apply_delete(struct part *part);

/* Drops the held objects, whatever the state is. REQUIRES: no run uses them, and no load. */
void part_drop_memory(struct part *part);

/* The two steps of a lost leadership. The first drops the changes and the locks, and frees the part
 * unless its P row is applied. The second locks the keys of this row. */
void part_forget_leadership(struct part *part);
void part_restore(struct part *part);

/* The participants of the transactions over several shards, at the leaders of this node (L13).
 * README.md explains them. The participants receive their work as messages (exec/txn/message.h).
 * This header has what the coordinators of this node call directly.
 *
 * A coordinator sends OUTCOME only to abort. The outcome of a committed transaction is sent from
 * here when its D row is applied, and is repeated until the D row can be deleted. */
#pragma once

#include "exec/txn/wire.h"

struct call;
struct command;
struct exec;
struct exec_shard;
struct session;

/* What the participants query from the coordinators of this node. */
struct participants_coordinators {
    /* Returns whether this node may still call participants_commit for the attempt. */
    bool (*is_running)(void *ctx, struct txn_id id);
    /* Returns the leader of a shard for txn_wire_send (maybe TXN_THIS_NODE); 0: none is known. */
    uint64_t (*find_leader)(void *ctx, uint32_t shard);
    /* Returns the session of the attempt's client, or NULL if this node does not run the
     * attempt. */
    struct session *(*find_session)(void *ctx, struct txn_id id);
    void *ctx;
    /* Returns the command for TXN_COMMAND_INTERNAL, or NULL. The function may be NULL. */
    const struct command *(*find_internal_command)(struct bytes name);
};

/* Calls txn_wire_set_participants, and borrows the wire. The caller stores the result in
 * exec->participants. From there, the phases of the turn call the participants themselves. */
struct participants *participants_new(struct exec *exec, struct txn_wire *wire,
                                      struct participants_coordinators coordinators);
void participants_add_shard(struct participants *participants, uint32_t shard);
/* NULL is legal. To be called before the tasks and the state of exec are freed. */
void participants_free(struct participants *participants);

enum participants_commit_verdict {
    PARTICIPANTS_COMMITTED,
    /* The shard cannot be changed now, for instance because a task holds it. Nothing has happened,
     * and the call must be repeated in a later turn. */
    PARTICIPANTS_BUSY,
    PARTICIPANTS_LOST, /* The participant has ended, so the attempt must be aborted. */
};

struct participants_decision {
    struct txn_id id;
    /* The P rows of the other participants (txn_position_append); empty: no D row is written. */
    struct bytes positions;
    struct bytes dependencies; /* the same entries, for txn_dependency_next */
    struct bytes changes;      /* the commands of the whole transaction, for the C row */
};

/* Commits the transaction: moves the changes of its participant in the shard id.shard into the open
 * entry, which this function opens if necessary, adds the D row, and ends the participant. The
 * entry is still open afterwards, so the caller can add events, a token and the effect of the
 * request. Its index, cache->open_index, is the gate of the reply. May be called on a fiber.
 *
 * REQUIRES: all steps of this participant have returned their RESULT, and it has received no
 * PREPARE. */
MUST_USE enum participants_commit_verdict
participants_commit(struct participants *participants,
                    const struct participants_decision *decision);

/* For a request of one shard that runs a script or SORT: returns whether a transaction locks a key
 * of the command that `c` is about to execute. The task must then be undone, and start again as a
 * transaction. */
bool participants_lock_key_of_call(const struct exec_shard *es, const struct call *c);

/* Returns whether any participant belongs to the shard. O(participants). */
bool participants_use_shard(const struct participants *participants, const struct exec_shard *es);

/* ---- for the phases of a turn ---- */

/* Continues the participants that wait for their shard, repeats messages that may be lost, and
 * deletes D rows. participants_use_free_shards does only the first, and is called when a task has
 * left its shard. */
void participants_continue(struct participants *participants);
void participants_use_free_shards(struct participants *participants);

/* To be called with the rows of each applied entry after the object cache has them, and with the P,
 * D and R rows of LevelDB at a start. Returns whether there was such a row.
 * participants_replace_rows is for those of a snapshot. */
bool participants_apply_rows(struct participants *participants, struct exec_shard *es,
                             struct bytes rows);
void participants_replace_rows(struct participants *participants, struct exec_shard *es,
                               struct bytes rows);

/* Returns whether the entry at `index` commits a participant that locks the whole shard. This node
 * has proposed the entry, but must apply it like one of another leader. */
bool participants_finish_whole_shard(const struct exec_shard *es, uint64_t index);

/* To be called after the tasks and loads of the shard are aborted, and before its changes are
 * dropped. Only the participants with an applied P row remain. */
void participants_handle_lost_leadership(struct participants *participants, struct exec_shard *es);

/* What this node has now, as a leader or as a follower. */
struct participants_counts {
    uint64_t participants, prepared, decisions, locks;
    uint64_t lost; /* dependencies.h */
};
struct participants_counts participants_count(const struct participants *participants);

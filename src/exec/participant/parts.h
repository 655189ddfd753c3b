/* The parts of the transactions over several shards, at the leaders of this node (L13). README.md
 * explains them. The parts receive their work as messages (exec/txn/message.h). This header has
 * what the coordinators of this node call directly.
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

/* What the parts query from the coordinators of this node. */
struct parts_coordinators {
    /* Returns whether this node may still call parts_commit for the attempt. */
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

/* Calls txn_wire_set_parts, and borrows the wire. The caller stores the result in
 * exec->txn_parts. From there, the phases of the turn call the parts themselves. */
struct parts *parts_new(struct exec *exec, struct txn_wire *wire,
                        struct parts_coordinators coordinators);
/* NULL is legal. To be called before the runs and the state of exec are freed. */
void parts_free(struct parts *parts);

enum parts_commit_verdict {
    PARTS_COMMITTED,
    /* The shard cannot be changed now, for instance because a run holds it. Nothing has happened,
     * and the call must be repeated in a later turn. */
    PARTS_BUSY,
    PARTS_LOST, /* The part has ended, so the attempt must be aborted. */
};

struct parts_decision {
    struct txn_id id;
    /* The P rows of the other parts (txn_position_append); empty: no D row is written. */
    struct bytes positions;
    struct bytes changes; /* the commands of the whole transaction, for the C row */
};

/* Commits the transaction: moves the changes of its part in the shard id.shard into the open entry,
 * which this function opens if necessary, adds the D row, and ends the part. The entry is still
 * open afterwards, so the caller can add events, a token and the effect of the request. Its index,
 * hot->open_index, is the gate of the reply. May be called on a fiber.
 *
 * REQUIRES: all steps of this part have returned their RESULT, and it has received no PREPARE. */
MUST_USE enum parts_commit_verdict parts_commit(struct parts *parts,
                                                const struct parts_decision *decision);

/* For a request of one shard that runs a script or SORT: returns whether a transaction locks a key
 * of the command that `c` is about to execute. The run must then be undone, and start again as a
 * transaction. */
bool parts_lock_key_of_call(const struct exec_shard *es, const struct call *c);

/* ---- for the phases of a turn ---- */

/* Continues the parts that wait for their shard, repeats messages that may be lost, and deletes D
 * rows. parts_use_free_shards does only the first, and is called when a run has left its shard. */
void parts_continue(struct parts *parts);
void parts_use_free_shards(struct parts *parts);

/* To be called with the rows of each applied entry after hot memory has them, and with the P and D
 * rows of LevelDB at a start. Returns whether there was a P or D row. parts_replace_rows is for
 * those of a snapshot. */
bool parts_apply_rows(struct parts *parts, struct exec_shard *es, struct bytes rows);
void parts_replace_rows(struct parts *parts, struct exec_shard *es, struct bytes rows);

/* Returns whether the entry at `index` commits a part that locks the whole shard. This node has
 * proposed the entry, but must apply it like one of another leader. */
bool parts_finish_whole_shard(const struct exec_shard *es, uint64_t index);

/* To be called after the runs and loads of the shard are aborted, and before its changes are
 * dropped. Only the parts with an applied P row remain. */
void parts_handle_lost_leadership(struct parts *parts, struct exec_shard *es);

/* What this node has now, as a leader or as a follower. */
struct parts_counts {
    uint64_t parts, prepared, decisions, locks;
};
struct parts_counts parts_count(const struct parts *parts);

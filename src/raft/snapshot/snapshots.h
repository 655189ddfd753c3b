/* This component sends and receives snapshots between the nodes of a cluster (L5). A member needs
 * one when the leader's log does not reach back to the next entry of that member, or when the
 * member has lost its rows.
 *
 *   snapshot_send.c      the leader streams the rows of a shard, as of one flushed entry
 *   snapshot_receive.c   a follower builds the next generation from them, and switches over
 *   log_retention.c      the leader keeps log entries that lagging members still need, so that a
 *                        short pause costs no snapshot
 *
 * A snapshot is sent as one stream on the bulk channel (raft/peers/peers.h). The first message of
 * the stream is
 *
 *   round:le64 index:le64 term:le64 stamp_us:le64 split_index:le64 split_term:le64
 *   size:le32 lineage size:le32 journal members
 *
 * `round` is the newest heartbeat round of the leader that a quorum has confirmed.
 *
 * The chunks that follow are the rows in key order (base/codec/rows.h). A chunk may end inside a
 * row. If the receiver fails, it stops the stream, even after the last chunk. A lost snapshot costs
 * only time, because the leader's Raft core requests another one.
 *
 * Everything runs on the event loop and does not block. */
#pragma once

#include "base/os/worker.h"
#include "base/util/log.h"
#include "raft/group/replicas.h"
#include "raft/group/shard.h"
#include "raft/peers/peers.h"

/* The component does not own these objects. They must exist until snapshots_free. */
struct snapshots_options {
    const struct replicas *replicas;
    struct peers *peers; /* NULL: this node has no links, so nothing is sent or received */
    struct log *log;
    struct worker *readers;      /* reads the chunks that are sent */
    struct worker *store_worker; /* writes the chunks that are received */

    /* snapshots_step calls this function after a snapshot has replaced the rows of a shard, and
     * before the shard applies or executes anything again. `rows` has the M and N rows of the
     * snapshot, and is valid during the call. */
    void (*installed)(void *context, uint32_t shard, uint64_t index, struct bytes rows);
    void *context;
    store_keeps_fn child_keeps; /* the M rows that the child of a split inherits */
};

struct snapshots_limits {
    /* Maximum bytes of log that may be written while a snapshot is being sent (install-log-max). */
    uint64_t behind_max;
    /* Maximum bytes of log that are kept for lagging members, for all shards together. */
    uint64_t lag_max;
    uint64_t row_max; /* maximum size of the value in a row, in bytes (entry-max) */
};

struct snapshots;

struct snapshots *snapshots_new(const struct snapshots_options *options);
/* To be called after a shard was added to the replicas. Legal in options.installed. */
void snapshots_add_shard(struct snapshots *snapshots, uint32_t shard);
/* REQUIRES: no job of the component is in progress. NULL is legal. */
void snapshots_free(struct snapshots *snapshots);

/* Begins to send a snapshot of the shard to a member. The Raft core of the leader requests this.
 * Does nothing if another snapshot of this shard is being sent, or if too many snapshots are being
 * sent. The Raft core repeats its request. */
void snapshots_send(struct snapshots *snapshots, uint32_t shard, uint64_t node);

/* Handles an input of kind PEERS_IN_STREAM_*. REQUIRES: its group is a shard of this node. */
void snapshots_handle_input(struct snapshots *snapshots, uint64_t now_us,
                            const struct peers_input *input);

/* Call this when the bulk link to the node was closed. */
void snapshots_handle_link_down(struct snapshots *snapshots, uint64_t now_us, uint64_t node);

/* Takes the next step of all transfers. Call it once in each turn, after completed jobs were
 * handled and before commands are executed. now_us: microseconds since the machine started. */
void snapshots_step(struct snapshots *snapshots, uint64_t now_us,
                    const struct snapshots_limits *limits);

/* True if a snapshot of this shard waits for a flush, because LevelDB is behind the index that the
 * receiver needs. */
bool snapshots_need_flush(const struct snapshots *snapshots, uint32_t shard);

/* Begins to delete the rows and the log of a shard, unless this has begun, or the shard is
 * receiving a snapshot. REQUIRES: shard_has_surplus_replica. */
void snapshots_delete_replica(struct snapshots *snapshots, uint32_t id);

struct snapshots_counts {
    uint32_t sending, receiving; /* transfers in progress */
    uint64_t sent, received, aborted;
};
struct snapshots_counts snapshots_counts(const struct snapshots *snapshots);

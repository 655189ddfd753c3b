/* Decides whether the rows of a replica are new enough for a read.
 *
 * A message of the leader proves nothing about the present: it may have waited in a socket, or its
 * sender may have been deposed. So the replica measures with its own clock, by ReadIndex rounds
 * (ReadIndex, thesis 6.4):
 *
 *   replica                              leader
 *   T |------------ question T ------------>|  confirms its leadership (L9)
 *     |<----------- answer T, commit -------|
 *     |  applies its log up to `commit`
 *
 * The rows then contain every entry that was committed before T, however late the answer has
 * arrived. Each rule for replica reads is a minimum for T:
 *
 *   replica-read linearizable   the arrival of the request
 *   replica-staleness-max       the arrival of the request, minus this time
 *   own writes, monotonic reads the arrival of the last reply that a leader sent to the client, and
 *                               the time when this node lost the leadership of the shard
 *   whole transactions (L15)    the arrival of the request, while an entry of a transaction is not
 *                               applied (txn_positions.h); and the last snapshot of any shard
 *
 * All times are in microseconds since boot. */
#pragma once

#include "exec/replica/txn_positions.h"
#include "exec/state/state.h"

/* The answer to a ReadIndex round: no entry above `commit` was committed before round_us. */
struct commit_report {
    uint64_t round_us, commit;
};

struct freshness {
    /* `applied` is a report whose entries are applied. `awaited` is kept until its entries are
     * applied, so a replica that always lags behind `newest` still makes progress. */
    struct commit_report applied, awaited, newest;
    uint64_t leader;         /* the node that has received the last question */
    uint64_t begun_us;       /* the last round */
    uint64_t wanted_us;      /* Reads need a round that begins at this time or later. */
    uint64_t pending_us;     /* an early round that was not complete when the last one began */
    uint64_t leader_time_us; /* the log time of `newest` */
    uint64_t read_us, frequent_until_us; /* for exec/request/follower_reads.c */
    struct txn_positions transactions;
    uint64_t snapshot_us; /* when this node received the last snapshot of any shard */
    /* Committed entries are not applied yet, because a suspended task reads the replica. */
    bool has_deferred;
};

/* Creates the array for exec.freshness. */
struct freshness *freshness_new(void);
void freshness_free(struct freshness *all);

static inline struct freshness *freshness_of(const struct exec_shard *es)
{
    return &es->exec->freshness[es->id];
}

enum freshness_verdict {
    FRESHNESS_ENOUGH,
    FRESHNESS_AWAITED, /* The request must wait for a ReadIndex round. */
    /* The leader does not answer, or the replica lags far behind. The leader must execute the
     * request. */
    FRESHNESS_LATE,
};

/* To be called when a snapshot has replaced the rows of a shard. */
void freshness_note_snapshot(struct exec *exec);

/* Checks the replica for a request, and requests a ReadIndex round if one is needed now or soon. */
enum freshness_verdict freshness_check(struct exec_shard *es, struct request *request);
/* The same for a request that needs all entries up to wait.replica_since_us, whatever the
 * directives are. It is late if a round has taken wait_us. */
enum freshness_verdict freshness_check_newest(struct exec_shard *es, const struct request *request,
                                              uint64_t wait_us);

/* The fields of struct shard, for the files of this folder and for white-box tests. */
#pragma once

#include "base/codec/members.h"
#include "raft/group/active_set.h"
#include "raft/group/entry_log.h"
#include "raft/group/shard.h"

/* What a WAL batch contains for this shard. */
struct shard_pending {
    uint64_t batch;
    uint64_t index; /* the last log entry in the batch */
    struct raft_mark mark;
    /* True if the batch contains the reset of the log after a snapshot. The Raft core did not
     * request this write, so it is not reported to the core. */
    bool is_log_reset;
};

/* The progress of the logged flushed index and of the log start after a flush (compaction.c). */
struct shard_compaction {
    enum shard_compaction_state state;
    uint64_t batch; /* the WAL batch with the flushed index or log start that is being written */
    struct wal_position next_flushed;   /* the flushed index that is being written */
    struct wal_position logged_flushed; /* the last durable flushed index */
    struct wal_position basing;         /* the log start that is being written */
    struct wal_position base;           /* the last durable log start */
    /* Entries up to this index are no longer needed in memory; each turn frees a part of them. */
    uint64_t compact_to;
    uint64_t archived_index; /* see shard_keep_log_for_archive */
};

/* How the shard has started, for the server log and INFO. */
struct shard_recovery {
    enum shard_start kind;
    struct buf reason;     /* why the rows were lost; with a terminating 0 */
    uint64_t began_us;     /* in microseconds since boot */
    uint64_t applied;      /* LevelDB's applied index at the start */
    uint64_t replayed;     /* number of entries to replay */
    uint64_t replay_us;    /* duration of the replay; 0: it is not complete, or there was none */
    uint64_t reinstall_us; /* time from the start until a snapshot had replaced the lost rows */
};

/* Whether clients may read the rows of this follower (replica.c). */
struct shard_catch_up {
    /* This follower has caught up since the start, or since its rows were lost. */
    bool has_caught_up;
    /* Until has_caught_up is true: the term of the current leader, and the commit index in its
     * first message. */
    uint64_t leader_term;
    uint64_t leader_commit;
};

/* The last announcement of another node (remote.c). */
struct shard_announced {
    uint64_t leader; /* 0: that node no longer leads, or there is no link to it */
    uint64_t last_leader, term;
    struct store_meta position; /* points to the next two buffers */
    struct buf encoded_members, lineage;
    struct members members;
    bool lacks_this_node;
};

struct shard {
    uint32_t id;
    uint64_t node_id, store_id;
    struct raft *raft;
    struct wal *wal;
    struct active_set *active_set; /* NULL: each turn visits the shard */
    struct fsm fsm;
    struct entry_log log;
    /* The log that a snapshot has replaced; each turn frees a part of it. */
    struct entry_log replaced;
    uint64_t lead_term;   /* the term in which this node is the leader; 0: it is not the leader */
    uint64_t last_leader; /* see shard_last_leader */
    uint64_t reads_confirmed; /* the newest heartbeat round that a quorum has answered */
    struct members members;   /* the newest configuration in the log, with addresses */
    uint64_t members_version;
    struct buf first_members; /* encoded; at the start, or when the rows were lost */
    uint64_t tail_max;        /* see struct shard_options */
    uint64_t apply_backlog_max;
    uint64_t
        lowered_at; /* the applied index when this limit was lowered; see shard_backlog_start */
    struct worker *helper; /* prepares large entries; NULL: the event loop does all the work */
    /* While a snapshot is sent to a member, the entries after this index stay in memory for it. 0:
     * no snapshot is being sent. */
    uint64_t pin_index;

    /* WAL batches that are not synced yet, in a ring whose size is a power of two. The batches from
     * pending_from to promised_to are acknowledged to the Raft core. Those from promised_to to
     * pending_to are not. */
    struct shard_pending *pending;
    uint64_t pending_mask;
    uint64_t pending_from, promised_to, pending_to;
    uint64_t synced_index; /* the last entry that the WAL has synced */

    struct shard_compaction compaction;

    uint64_t reset_batch;     /* the WAL batch in which a snapshot replaced the log */
    uint64_t members_applied; /* the last MEMBERS entry that was applied since the start */
    bool is_child;            /* of a split */
    bool is_not_electable;    /* this node must not campaign for leadership */
    bool is_frozen;           /* a snapshot is being published (shard_set_frozen) */
    uint64_t refused_entries; /* append messages that were dropped: malformed, or the log is full */

    struct shard_catch_up catch_up;
    uint64_t announced_commit; /* see shard_announce_new_commit */

    /* newest time of an applied entry, or newest time given to a new entry (L10) */
    uint64_t stamp_us;
    uint64_t stamp_at_us; /* when stamp_us was last read or advanced, in microseconds since boot */
    /* The time of the newest entry that this node has proposed, and the term of that entry. */
    uint64_t proposed_us, proposed_term;
    struct {
        uint64_t term, index;
        bool is_term_ending;
    } own_split;        /* the last split entry that this node has proposed (split.h) */
    bool has_lost_rows; /* nothing is applied until a snapshot brings new rows */
    struct shard_recovery recovery;
    struct shard_announced *announced; /* NULL: the cluster does not place its shards */
};

/* ---- pending.c ---- */
void shard_record_wal_batch(struct shard *shard, uint64_t index, struct raft_mark mark,
                            bool is_log_reset);
void shard_note_truncation(struct shard *shard, uint64_t first);
/* To be called after wal_put_reset. No index counts as synced until the reset is synced. Then the
 * start of the log does, also if no entry follows: the flushes of a sweep wait for it. */
void shard_await_log_reset(struct shard *shard);

/* ---- wake.c ---- */

/* Call this after the Raft core has received input that may cause output or commit entries. */
void shard_note_core_input(struct shard *shard);

/* ---- backlog.c ---- */

/* True if a follower must not yet apply, or not yet store, an entry with `size` bytes of payload,
 * because the large entries of other shards are not flushed. */
bool shard_must_delay_large_entry(const struct shard *shard, uint64_t size);
bool shard_must_refuse_large_entry(const struct shard *shard, uint64_t size);

/* ---- compaction.c ---- */

/* True if compaction has a step to do, other than those that wait for a sync of the WAL. */
bool shard_has_due_compaction(const struct shard *shard);
void shard_continue_compaction(struct shard *shard);

/* Returns whether the present leadership has ended its entries by a split entry (split.h). */
static inline bool shard_has_proposed_split(const struct shard *shard)
{
    return shard->own_split.term != 0 && shard->own_split.term == shard->lead_term;
}

/* ---- remote.c ---- */

void shard_free_announcement(struct shard *shard);
bool shard_is_excluded(const struct shard *shard); /* see remote.h */

/* True if the shard has no rows here, and the last announcement does not list this node. */
static inline bool shard_is_elsewhere(const struct shard *shard)
{
    return shard->has_lost_rows && shard->announced != NULL && shard->announced->lacks_this_node;
}

/* ---- open.c ---- */
void shard_set_start_reason(struct shard *shard, struct bytes why);

/* ---- replica.c ---- */

/* Both functions update has_caught_up. Call shard_note_leader_message after a message from the
 * leader, and shard_update_caught_up after an entry was applied or a snapshot was installed. */
void shard_note_leader_message(struct shard *shard, const struct raft_message *message);
void shard_update_caught_up(struct shard *shard);

/* raft_note_divergence, for a contradiction that no Raft message has shown. Ends all reads. */
void shard_note_divergence(struct shard *shard);

/* Compares a position of the leader with this history. stamp_us is as from entry_log_stamp_us. */
bool shard_contradicts_stamp(const struct shard *shard, uint64_t index, uint64_t term,
                             uint64_t stamp_us);

/* ---- members.c ---- */

/* Reads the newest configuration from the log again. Call this after the log has grown or entries
 * were removed. */
void shard_reload_members(struct shard *shard);

void shard_set_first_members(struct shard *shard, const struct members *members);

/* Converts a member list into a configuration for the Raft core of this node. */
struct raft_membership shard_membership_of(const struct shard *shard, const struct members *members,
                                           uint64_t index);

/* Returns the index above which entries count for the limit of the backlog. */
uint64_t shard_backlog_start(const struct shard *shard);

/* The Raft core: the state and the decisions of one member of one Raft group. The core does no I/O,
 * reads no clock and holds no payloads. Terms and chapters refer to Ongaro's thesis (2014). Laws:
 * L3, L4, L9.
 *
 * The caller owns the log (index -> term, payload). The core tracks only the term of each index,
 * and the configurations. A configuration is the list of voters and learners; a members entry is a
 * log entry that contains one. The calls of one turn, in this order:
 *
 *   raft_step(now, message)     for each message received; the caller stores the entries it accepts
 *   raft_tick(now)              elections, heartbeats, leases
 *   raft_read, raft_reserve_next_index …   client requests on a leader
 *   raft_ready -> out           what to store and to send, the commit index, the reads confirmed
 *   raft_advance                the caller has taken over the contents of `out`
 *   raft_note_stored(mark)      everything that one raft_ready listed is durable
 *   raft_note_applied(index)    entries up to index are in the row buffer
 *   raft_ready, raft_advance    again, for the acknowledgements that waited for raft_note_stored
 *
 * Promises. Every message in raft_ready may be sent at once. Votes, vote requests and
 * acknowledgements stay inside the core until raft_note_stored reports that the state they promise
 * is durable. A leader's appends and heartbeats do not wait, so the followers sync their logs at
 * the same time as the leader. The leader's own copy of an entry counts towards the commit only
 * when it is stored. A lone voter runs the same code: its commit index follows raft_note_stored.
 *
 * Payloads. Sending: an append message names the first index and the count; the caller attaches
 * those entries, each with its term, from its log (raft_shorten_append when they exceed one frame).
 * Receiving: the caller decodes the frame, sets `terms` to the terms of the entries in it and
 * `changes` to the configurations of the members entries among them, and calls raft_step. The
 * caller then keeps exactly the entries that raft_step returns: it deletes its log from .first on
 * and appends the entries .first to .last of the frame. When nothing is accepted, the caller's log
 * does not change.
 *
 * Bytes from peers never fail an assertion (L11): a message that no correct peer sends is refused
 * and counted. All times are microseconds of one monotonic clock and never decrease between
 * calls. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/util/assert.h"

typedef uint64_t raft_index; /* 1 is the first entry; 0 is the position before it */
typedef uint64_t raft_term;  /* 0 before the first election */
typedef uint64_t raft_node;  /* a member; see RAFT_REPLACE for a new disk; 0: no node */

enum {
    RAFT_MEMBERS_MAX = 64,      /* voters and learners; adding another returns RAFT_FULL */
    RAFT_HEALTH_LEVEL_MAX = 15, /* see raft_set_health_level */
    RAFT_PADDING_MAX = 1 << 18, /* see raft_padding_count */
};

/* The last term. The upper 24 bits of an object id contain the term in which a leader created the
 * object (fsm/store/FORMAT.md), so a later term would have no ids. The core refuses and counts
 * messages with a later term (L11). In the last term, a node votes and follows its leader, but
 * starts no election. If that leader fails, the group stays without a leader (L12). With one
 * election a minute, the terms last for 32 years. But a single message of a faulty peer can raise
 * the term to the last one. */
#define RAFT_TERM_MAX (((raft_term)1 << 24) - 1)

enum raft_err {
    RAFT_OK = 0,
    RAFT_NOT_LEADER,
    /* The leader's no-op or the previous change is not committed, or a leadership transfer runs. */
    RAFT_NOT_YET,
    RAFT_BEHIND, /* the learner has not caught up (thesis 4.2.1) */
    /* The node is not a member, or does not have the role that the change requires. */
    RAFT_UNKNOWN,
    RAFT_KNOWN,      /* already a member */
    RAFT_LAST_VOTER, /* the change would leave no voter */
    RAFT_FULL,
};

/* One member of a group. In a list of members, all ids are different and not 0. */
struct raft_member {
    raft_node id;
    bool is_voter; /* false: a learner, which receives entries but counts in no quorum */
};

struct raft_members {
    uint32_t count; /* 0..RAFT_MEMBERS_MAX; 0: this node is not a member of any group yet */
    struct raft_member at[RAFT_MEMBERS_MAX];
};

/* A configuration and the index of its log entry; index 0 for the configuration that the group was
 * created with. */
struct raft_membership {
    raft_index index;
    struct raft_members members;
};

struct raft_hard_state {
    raft_term term;
    raft_node vote; /* 0: has not voted in this term */
};

enum raft_role {
    RAFT_FOLLOWER,
    RAFT_PRE_CANDIDATE,
    RAFT_CANDIDATE,
    RAFT_LEADER,
};

struct raft_config {
    raft_node id;
    /* The shortest election timeout; must be longer than heartbeat_us. A node that received a
     * message from a leader refuses votes for this long. The lease of the leader depends on this
     * (lease.c), so all members need the same value. See also raft_set_election_timeout. */
    uint64_t election_min_us;
    /* The upper limit of the random election timeout; must be longer than election_min_us. A leader
     * without contact to a quorum for this long steps down. */
    uint64_t election_max_us;
    uint64_t heartbeat_us; /* interval between two heartbeats; not 0 */
    /* The most that any clock runs faster or slower than real time, in parts per million; must be
     * less than 500000. */
    uint32_t clock_drift_ppm;
    uint32_t append_entries_max; /* maximum number of entries in one append message; not 0 */
    uint32_t inflight_max;       /* maximum number of unanswered appends to each peer; not 0 */
    uint64_t seed;               /* for the random election timeouts */
#ifdef RAFT_MUTANTS
    int mutant; /* enum raft_mutant: a planted bug, in simulators only */
#endif
};

/* The state that a restarted node found on its disk (L4). For a new group, only `membership` is
 * set. For a node that waits to be added to a group, all fields are zero. raft_new keeps no pointer
 * to `terms` and `changes`. */
struct raft_restored {
    struct raft_hard_state hard;
    /* The log start: compaction has removed the entries up to this index. 0: the log is
     * complete. */
    raft_index base_index;
    raft_term base_term;
    /* The last applied entry: not after the end of the log, and not before base_index unless
     * rows_lost is set. */
    raft_index applied;
    /* The last entry that is known to be committed. raft_new uses `applied` or `base_index` instead
     * if they are higher. */
    raft_index commit;
    const raft_term *terms; /* the terms of the entries base_index + 1 .. base_index + term_count */
    size_t term_count;
    /* The configuration that was valid at `applied`, `base_index` or any other entry that is known
     * to be committed. */
    struct raft_membership membership;
    /* The configurations of all members entries after membership.index, in the order of the log. */
    const struct raft_membership *changes;
    size_t change_count;
    /* The rows are lost, but the log and the vote are intact. The node votes and stores entries,
     * but it cannot become the leader until it has received a snapshot. */
    bool rows_lost;
    /* The vote or the log is lost. The core ignores all messages. The node must join the group
     * again under a new id, first as a learner. */
    bool promises_lost;
    bool is_new; /* No earlier process had this member, so it has confirmed no lease. */
    /* The log is volatile, and the entries that this node has acknowledged in this epoch are lost.
     * It counts in no quorum until it has installed a snapshot (raft/EPOCHS.md). */
    bool memory_lost;
};

enum raft_message_kind {
    RAFT_PRE_VOTE = 1,
    RAFT_PRE_VOTE_ANSWER,
    RAFT_VOTE,
    RAFT_VOTE_ANSWER,
    RAFT_APPEND,
    RAFT_APPEND_ANSWER,
    RAFT_HEARTBEAT,
    RAFT_HEARTBEAT_ANSWER,
    RAFT_INSTALL,
    RAFT_TIMEOUT_NOW,
};

/* The content of PRE_VOTE and VOTE. */
struct raft_vote {
    raft_index last_index;
    raft_term last_term;
    /* The old leader requested this election (raft_transfer_leadership), so the voters do not wait
     * for the end of its lease. */
    bool is_transfer;
    bool is_poll; /* PRE_VOTE: the sender has lost its memory, and cannot campaign */
};

/* The content of PRE_VOTE_ANSWER and VOTE_ANSWER. */
struct raft_vote_answer {
    bool is_granted;
    bool memory_lost;     /* see raft_has_lost_memory */
    uint64_t voters_hash; /* of the sender's configuration */
};

/* The content of APPEND. */
struct raft_append {
    raft_index prev_index; /* the entries begin at prev_index + 1 */
    raft_term prev_term;
    raft_index commit;
    uint32_t count;         /* number of entries; may be 0 */
    const raft_term *terms; /* received: the terms of the entries; sent: NULL */
    /* Received: the configurations of the members entries among the `count` entries, in order.
     * Sent: NULL. */
    const struct raft_membership *changes;
    uint32_t change_count;
    /* Identifies the history up to prev_index even if a term was used twice; 0: unknown. The
     * callers set and compare it, and the core never reads it. */
    uint64_t prev_stamp_us;
    /* Received: the caller has found that the message belongs to another history than its log,
     * although the terms may be equal (DIVERGENCE.md). */
    bool contradicts_stamps;
};

/* The content of APPEND_ANSWER.
 * Accepted: the follower has stored all entries up to `index`, and they equal the leader's log.
 * Refused: `index` is the prev_index that did not match, and (hint_index, hint_term) is the last
 * position at which the two logs can still match. */
struct raft_append_answer {
    raft_index index;
    bool is_accepted;
    bool rows_lost;       /* the follower needs a snapshot, even if its log is complete */
    uint8_t health_level; /* see raft_set_health_level */
    raft_index hint_index;
    raft_term hint_term;
    /* The newest heartbeat round that the follower had received from this leader; 0: none. It shows
     * the leader which answers are newer than an acknowledgement. */
    uint64_t round;
};

/* The content of HEARTBEAT. */
struct raft_heartbeat {
    uint64_t round;
    raft_index commit;
    /* The receiver has lost entries that it had acknowledged, and does not have them again yet. */
    bool entries_lost;
    /* The receiver has reported this index, which was after the end of the leader's log; 0: none.
     * So it has diverged, unless a snapshot has taken it further since. */
    raft_index excess_commit;
    raft_index last_index; /* of the log of the leader */
};

/* The content of HEARTBEAT_ANSWER. */
struct raft_heartbeat_answer {
    uint64_t round; /* 0: the answer only reports a health problem, and promises nothing */
    /* Up to this index, the log of the follower is committed or equals the log of the leader. The
     * end of this part may not be durable yet. With has_diverged: the end of the log. */
    raft_index received;
    bool has_diverged; /* see raft_has_diverged */
    bool rows_lost;
    uint8_t health_level; /* see raft_set_health_level */
    bool is_unverified;   /* see raft_is_verified */
    bool memory_lost;     /* see raft_has_lost_memory */
};

/* The content of INSTALL.
 * Announces a snapshot of the rows as of `index`. The follower responds with RAFT_APPEND_ANSWER
 * once it has installed the snapshot. */
struct raft_install {
    raft_index index;
    raft_term index_term;
};

/* The core fills in the messages that it sends, and the caller those that it
 * receives. */
struct raft_message {
    enum raft_message_kind kind;
    raft_node from;
    raft_node to;
    /* The sender's term; in PRE_VOTE and its granted answer, the term of the planned campaign. */
    raft_term term;
    union {
        struct raft_vote vote;
        struct raft_vote_answer vote_answer;
        struct raft_append append;
        struct raft_append_answer append_answer;
        struct raft_heartbeat heartbeat;
        struct raft_heartbeat_answer heartbeat_answer;
        struct raft_install install;
    }; /* TIMEOUT_NOW has no fields of its own */
};

/* The entries of an append message that the caller must now store. They replace the caller's log
 * from `first` on. There are none when last < first. */
struct raft_accepted {
    raft_index first;
    raft_index last;
};

/* Identifies the state that one raft_ready listed as to be stored. When this state is durable, the
 * caller passes the mark to raft_note_stored. Only the core reads the fields. log_generation counts
 * the truncations of the log, so the core detects that the stored entries were replaced in the
 * meantime, and does not acknowledge them. */
struct raft_mark {
    raft_index index;
    uint64_t log_generation;
    uint64_t hard_generation;
};

struct raft_ready {
    /* The state to store durably, in this order. Then call raft_note_stored(mark). */
    bool hard_state_changed;
    /* A received snapshot replaced the log: reset the stored log to the new log start, then
     * store the entries. */
    bool log_was_reset;
    struct raft_hard_state hard;
    /* The entries to store; none if last < first. If the stored log already contains an entry at
     * store_first, the new entries replace this entry and all later ones. */
    raft_index store_first;
    raft_index store_last;
    struct raft_mark mark;
    bool must_store; /* there is something to store; call raft_note_stored once it is durable */

    /* The messages to send now. The pointer is valid until raft_advance. */
    const struct raft_message *messages;
    size_t message_count;

    raft_index commit; /* entries up to here may be applied */
    /* Reads that wait for this heartbeat round or an earlier one may be answered. */
    uint64_t reads_confirmed;

    /* role_changed is true if the role, the term or the leader has changed since the last
     * raft_ready. */
    bool role_changed;
    enum raft_role role;
    raft_term term;
    raft_node leader; /* 0: unknown */
    /* Set once after this node has become the leader, otherwise 0. The caller must append a no-op
     * of this term at this index to its log. All other entries in store_first..store_last are
     * proposals of the caller, or were received. */
    raft_index noop;
    bool members_changed; /* raft_membership() has changed */
    bool has_diverged;    /* set once when raft_has_diverged has become true */

    /* Follower: the snapshot that the leader offers to this node. `from` is 0 if there is no
     * offer. */
    struct {
        raft_node from;
        raft_term term; /* term of the leader */
        raft_index index;
        raft_term index_term;
    } offer;

    /* The arrays come last, because raft_ready clears only the fields before them. */
    size_t entries_lost_count, install_count;
    /* Members that have lost entries which they had acknowledged. A leader lists each such peer
     * once. A follower lists itself when the leader has reported the loss. */
    raft_node entries_lost[RAFT_MEMBERS_MAX];
    /* Leader: peers that need a snapshot because the log no longer has their next entry, or because
     * they lost their rows. A peer is listed until raft_note_install_begun. */
    raft_node installs[RAFT_MEMBERS_MAX];
};

struct raft;

/* Creates the Raft core of one member. It needs about 12 KiB, for each member 8 bytes *
 * inflight_max, and 16 bytes for each term in the log. Asserts that the fields of `restored` are in
 * the documented ranges, so the caller must first verify what it has read from disk. */
struct raft *raft_new(const struct raft_config *config, const struct raft_restored *restored,
                      uint64_t now_us);
void raft_free(struct raft *raft); /* NULL is legal */

/* Checks every invariant with ASSERT. O(members + term ranges). */
void raft_check(const struct raft *raft);

/* Handles all deadlines up to now_us. Call it at raft_deadline() at the latest; earlier calls are
 * harmless. */
void raft_tick(struct raft *raft, uint64_t now_us);
uint64_t raft_deadline(const struct raft *raft);

/* Handles one received message. Returns the entries that the caller must now store. Keeps no
 * pointer into the message. */
MUST_USE struct raft_accepted raft_step(struct raft *raft, uint64_t now_us,
                                        const struct raft_message *message);

/* Writes to `out` what the caller must store and send now. The caller calls raft_advance once it
 * has processed or copied all of `out`. Between these two calls, only raft_shorten_append and
 * raft_pause_appends are allowed. raft_has_output may return true when there is nothing to do, but
 * never false when there is something. */
bool raft_has_output(const struct raft *raft);
void raft_ready(struct raft *raft, uint64_t now_us, struct raft_ready *out);
void raft_advance(struct raft *raft);

/* Tells the core that the caller sent only the entries up to `last` of the append message to this
 * peer. If `last` equals prev_index, the message was not sent at all. A later raft_ready contains
 * the other entries. Call this function between raft_ready and raft_advance, which have at most one
 * append message for each peer. */
void raft_shorten_append(struct raft *raft, raft_node to, raft_index last);

/* raft_pause_appends tells the core that an append message was not sent because the link to this
 * peer has no room. Call it between raft_ready and raft_advance, only for a message with entries.
 * The core sends this peer no more entries until raft_resume_appends. The caller uses this to limit
 * the bytes that it copies in one turn. No timeout ends this state. */
void raft_pause_appends(struct raft *raft, raft_node to);
void raft_resume_appends(struct raft *raft, raft_node to);

/* Tells the core that append messages to this peer are still on their way. The next heartbeat
 * answer then does not count as a sign of lost messages. */
void raft_note_slow_append(struct raft *raft, raft_node to);

/* Records that a keepalive of the leader has arrived. Like a heartbeat, a keepalive restarts the
 * election timer, and this node continues to refuse votes for other candidates. Unlike a heartbeat,
 * it is not answered and changes no heartbeat round, lease, commit index or term. The call has no
 * effect unless this node follows `leader` in `term`. */
void raft_note_keepalive(struct raft *raft, uint64_t now_us, raft_node leader, raft_term term);

/* Records that a peer has received a keepalive of this leader. This counts as contact to the peer,
 * so the leader does not step down after one long command. It does not extend the lease and
 * acknowledges no entries. The call has no effect unless this node is the leader in `term`. */
void raft_note_keepalive_answer(struct raft *raft, uint64_t now_us, raft_node peer, raft_term term);

/* Records that the link to a peer was closed. Messages may be lost, so the leader finds out again
 * which entries the peer has. */
void raft_note_unreachable(struct raft *raft, raft_node peer);

/* Records that the state which the raft_ready with this mark listed as to be stored is durable, and
 * so is the state that all earlier calls of raft_ready listed. */
void raft_note_stored(struct raft *raft, uint64_t now_us, const struct raft_mark *mark);
/* Records that the entries up to `index` are applied. `index` must never decrease or exceed the
 * commit index. */
void raft_note_applied(struct raft *raft, raft_index index);

/* Records that the caller has deleted the log entries up to and including `index`. Before that,
 * their rows must be flushed and the mark must be durable (L3). REQUIRES: the entries are applied
 * and stored. An index at or before the log start has no effect. The caller keeps older entries for
 * slow followers, and all entries after the index of a snapshot that is being sent. */
void raft_note_compacted(struct raft *raft, raft_index index);

/* Reserves the next log index for the caller and returns it. Returns 0 if this node is not the
 * leader or no raft_ready has reported its no-op yet. The caller appends the entry, with term
 * raft_term_now(), to its log at once. */
MUST_USE raft_index raft_reserve_next_index(struct raft *raft);

/* Returns how many no-ops the caller must append now, by raft_reserve_next_index. They extend the
 * log beyond that of a diverged member, so that this member can install a snapshot. A member that
 * is more than RAFT_PADDING_MAX entries ahead gets no padding (L12). 0 on other nodes than the
 * leader. O(members). */
uint32_t raft_padding_count(const struct raft *raft);

/* True if this node has found that its history contradicts the log of the leader of this term
 * (DIVERGENCE.md). It accepts no entries until it has installed a snapshot, or the term ends. */
bool raft_has_diverged(const struct raft *raft);
/* Call when a snapshot of the leader belongs to another history than the log, although the terms
 * may be equal. REQUIRES: this node is a follower. */
void raft_note_divergence(struct raft *raft);
/* True if this node leads, or its committed entries are known to be in the log of its leader. */
bool raft_is_verified(const struct raft *raft);
/* True if this node has followed the leader of `term` since this heartbeat round or an earlier one.
 * A quorum that has confirmed the round is then newer than any other history of this node. */
bool raft_has_followed_since(const struct raft *raft, raft_term term, uint64_t round);

/* True from a start with memory_lost until a snapshot is installed, or a new epoch begins. */
bool raft_has_lost_memory(const struct raft *raft);
/* True if a quorum has no leader, and too few voters have kept their memory to elect one. Voters
 * that have been silent for wait_us count as restarted; 0: they never do. */
bool raft_needs_new_epoch(const struct raft *raft, uint64_t wait_us);
/* Makes the restored log the valid one. The caller passes no further messages of the old epoch.
 * REQUIRES: raft_has_lost_memory, and no leader is known. */
void raft_enter_new_epoch(struct raft *raft);

enum raft_change_kind {
    RAFT_ADD_LEARNER, /* not a member -> learner */
    RAFT_PROMOTE,     /* learner that has caught up -> voter */
    RAFT_DEMOTE,      /* voter -> learner */
    /* Member -> removed; a leader that removes itself leads until the change is committed. */
    RAFT_REMOVE,
    /* Learner -> another learner with the same id. The leader forgets what the earlier one has
     * acknowledged. The caller passes no further answers of the earlier one. */
    RAFT_REPLACE,
    RAFT_RESTATE, /* the same members; the entry stores a new address, which the core lacks */
};

struct raft_change {
    enum raft_change_kind kind;
    raft_node node; /* the member to change; not 0 */
};

/* Proposes the next configuration, which differs in one member (thesis 4.1) and takes effect at
 * once. On RAFT_OK, the caller must append a members entry with the content of raft_membership() to
 * its log, at *index. */
MUST_USE enum raft_err raft_propose_change(struct raft *raft, uint64_t now_us,
                                           struct raft_change change, raft_index *index);

/* Transfers leadership to a voter (thesis 3.10) as soon as its log is complete. The leader gives up
 * its lease for the rest of the term (L9). While raft_is_transferring returns true, the caller
 * executes no commands. Entries that it still proposes are sent to the successor as well, but one
 * that follows TIMEOUT_NOW may cost the successor its election. After election_max_us the transfer
 * is abandoned, and this node campaigns for a new term as soon as it may, to get a lease again. */
MUST_USE enum raft_err raft_transfer_leadership(struct raft *raft, uint64_t now_us, raft_node to);
bool raft_is_transferring(const struct raft *raft);

/* Makes the leader step down at the next raft_tick. The other voters elect a new leader after their
 * election timeouts. Use this function if no voter can take over the leadership by
 * raft_transfer_leadership. To prevent this node from being elected again, call
 * raft_set_electable(false). */
void raft_resign(struct raft *raft);

/* Lets the next raft_tick start an election, if this node may campaign. A leader gives up its
 * lease, and campaigns for the next term as after a failed transfer. */
void raft_campaign_now(struct raft *raft);

/* Commits the log up to this entry, which another member has applied. Returns false, without any
 * change, if the log lacks the entry. */
MUST_USE bool raft_note_committed(struct raft *raft, raft_index index, raft_term term);

/* Enters the term as a follower if the own one is lower. Returns whether the own term is durable.
 */
MUST_USE bool raft_store_term(struct raft *raft, raft_term term);

/* Whether the leader may send the reply to a read (L9). */
enum raft_read_verdict {
    RAFT_READ_NOW, /* the leader may reply now, under its lease */
    /* Reply once ready.reads_confirmed >= round in the same term. Fail if this node loses the
     * leadership before. */
    RAFT_READ_WAIT,
    /* This node is not the leader, or the leader's no-op is not applied yet. */
    RAFT_READ_NOT_LEADER,
};

struct raft_read {
    enum raft_read_verdict verdict;
    uint64_t round;
};

/* Returns whether a read may be answered now. All reads between two calls of raft_ready share one
 * heartbeat round. */
MUST_USE struct raft_read raft_read(struct raft *raft, uint64_t now_us, bool may_use_lease);
/* True if this node is the leader and no other leader can exist at now_us (L9). */
bool raft_has_lease(const struct raft *raft, uint64_t now_us);
/* Returns the newest time at which no later leader existed: when the last heartbeat round was sent
 * that a quorum has answered; 0: unknown. Needs no lease. REQUIRES: this node is the leader. */
uint64_t raft_leadership_confirmed_us(const struct raft *raft, uint64_t now_us);
/* True if this node is the leader and its no-op is applied. */
bool raft_is_ready_leader(const struct raft *raft);

/* Call raft_note_install_begun on the leader when the caller starts to send the peer a snapshot as
 * of index (log start <= index <= applied). The core then sends an INSTALL message. Call
 * raft_note_install_abandoned if the transfer has failed. If the peer still needs a snapshot,
 * raft_ready lists the peer again after election_min_us. The delay doubles with each failure, up to
 * 32 times election_min_us. */
void raft_note_install_begun(struct raft *raft, uint64_t now_us, raft_node peer, raft_index index);
void raft_note_install_abandoned(struct raft *raft, uint64_t now_us, raft_node peer);

/* Returns whether this node needs a snapshot whose last entry is (index, term): whether its index
 * is above the commit index. A node that lost its rows also needs one that ends with an entry of
 * its log, and not before the applied index. A diverged node needs only one that ends after its
 * log, and in the current term. */
bool raft_needs_snapshot(const struct raft *raft, raft_index index, raft_term term);

/* Tells the core that a received snapshot has replaced the rows of this node (L5). (index, term) is
 * the last entry in the snapshot, and `membership` is the configuration at this index.
 *
 * Returns false and changes nothing if this node is the leader or does not need the snapshot.
 *
 * On success, `index` becomes the applied index. If the log contains the entry (index, term), the
 * log does not change. Otherwise the log is emptied, and the next raft_ready sets log_was_reset.
 * The leader receives the acknowledgement once the state of that raft_ready is durable. */
MUST_USE bool raft_note_snapshot_installed(struct raft *raft, raft_index index, raft_term term,
                                           const struct raft_membership *membership);

/* Call when the rows of this node are damaged and other members have intact ones. From now on, this
 * node behaves as if rows_lost had been set in struct raft_restored. The applied index does not
 * change, so only snapshots as of that index or later are accepted. REQUIRES: not the leader, and
 * not the only voter. */
void raft_set_rows_lost(struct raft *raft);

/* For a node that is not in the configuration of the committed entry (index, term). Returns whether
 * it may replace its log: it does not lead, and its log is not more up-to-date than this entry. A
 * later log may belong to a configuration that has added the node again. */
bool raft_may_leave_at(const struct raft *raft, raft_index index, raft_term term);
/* Like a snapshot that brings no rows: the log is empty and starts after the entry, and the rows
 * are lost. So the node still votes for no candidate that lacks an entry which it has
 * acknowledged. REQUIRES: raft_may_leave_at. */
void raft_leave_at(struct raft *raft, raft_index index, raft_term term,
                   const struct raft_membership *membership);

/* Sets whether this node may campaign; initially it may. A follower with a long apply backlog
 * should not lead (L6). */
void raft_set_electable(struct raft *raft, bool is_electable);

/* Replaces election_min_us by timeout_us, and raises election_max_us by the same factor, for two
 * waits only: until this node campaigns, and until it steps down as a leader without a quorum. No
 * law depends on these waits, so each member may have another value at any time. The lease, the
 * refusal of votes and transfers keep the configured times. A new value restarts the running wait.
 * REQUIRES: timeout_us >= election_min_us. */
void raft_set_election_timeout(struct raft *raft, uint64_t timeout_us);

/* Sets how badly this node would lead: from 0 (healthy) to RAFT_HEALTH_LEVEL_MAX. The leader
 * receives the number with each answer. Without a leader, this node lets so many election timeouts
 * pass before it campaigns. So it is elected only if no healthier voter can win. */
void raft_set_health_level(struct raft *raft, uint8_t health_level);

enum raft_role raft_role(const struct raft *raft);
raft_node raft_leader(const struct raft *raft);
struct raft_hard_state raft_hard_state(const struct raft *raft);
raft_term raft_term_now(const struct raft *raft);
raft_index raft_base_index(const struct raft *raft);
raft_term raft_base_term(const struct raft *raft);
raft_index raft_last_index(const struct raft *raft);
raft_index raft_commit_index(const struct raft *raft);
raft_index raft_applied_index(const struct raft *raft);
/* Returns the last index whose entry is durable on this node and still part of the log. */
raft_index raft_stored_index(const struct raft *raft);
/* Returns the term of the entry at `index`, or 0 if `index` is before the log start or after the
 * end of the log. The term at the log start itself is known. */
raft_term raft_term_at(const struct raft *raft, raft_index index);

/* The newest configuration in the log. It is in effect whether it is committed or not. */
const struct raft_membership *raft_membership(const struct raft *raft);

/* How the leader replicates to a peer, as INFO shows it. */
enum raft_peer_state {
    RAFT_PROBE,     /* one append at a time until the logs are known to match */
    RAFT_REPLICATE, /* up to inflight_max appends are unanswered */
    /* The leader's log no longer has the peer's next entry: the peer needs a snapshot. */
    RAFT_SNAPSHOT,
};

struct raft_peer_status {
    raft_node id;
    bool is_voter;
    bool is_caught_up;
    bool is_installing; /* a snapshot is being sent or not acknowledged yet, in any `state` */
    /* The last answer of the peer reported that its rows are lost. Such a peer cannot become the
     * leader. */
    bool has_lost_rows;
    /* The peer had its rows when it acknowledged the newest configuration, or later. So it will not
     * delete them because of an earlier one (raft_leave_at). */
    bool has_confirmed_rows;
    /* The peer has lost entries that it had acknowledged, and does not have them again yet. */
    bool has_lost_entries;
    /* The peer has diverged, and needs a snapshot with at least this index; 0: it has not. */
    raft_index repair_index;
    uint8_t health_level; /* from the last answer of the peer; see raft_set_health_level */
    /* For how long the peer has lacked the oldest entry that it lacks, at least; 0: it has all. */
    uint64_t behind_us;
    enum raft_peer_state state;
    raft_index match;
    raft_index next;
    /* time of the last answer, or of the start of this leadership if that was later */
    uint64_t contact_us;
};

/* On a leader: writes the status of each other member to `out`, which has RAFT_MEMBERS_MAX places,
 * and returns their number. On other nodes: returns 0. */
size_t raft_peers(const struct raft *raft, struct raft_peer_status *out);

struct raft_counters {
    uint64_t messages_refused; /* messages that no correct peer sends */
    uint64_t answers_dropped;  /* answers that were not sent because too many were waiting */
    uint64_t campaigns;        /* number of campaigns, without pre-votes */
    uint64_t elections_won;
    uint64_t step_downs;
};

struct raft_counters raft_counters(const struct raft *raft);

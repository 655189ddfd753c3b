/* Members whose committed entries the leader lacks. Raft excludes this only if no node loses what
 * it has acknowledged. But a power cut does that with appendfsync everysec, and so does an older
 * copy of a data directory. DIVERGENCE.md has the rule, and argues why it is enough.
 *
 *   follower:  unverified --an append matches at the commit index--> verified
 *                  |                                                    ^
 *                  +--a message contradicts--> diverged --a snapshot----+
 *
 * The snapshot must end after the log of the follower, because no index of a node ever decreases
 * (L3). So a leader with a shorter log first appends no-ops: the padding. */
#include "raft/core/internal.h"

#include "base/util/mutants.h"

enum { PADDING_STEP = 1024 }; /* the most no-ops that are uncommitted at one time */

/* ---- the follower's half ---- */

/* Terms never decrease in a log. So a position can contradict the committed entries even if it is
 * compacted here, or follows them. */
bool raft_contradicts_committed(const struct raft *raft, raft_index index, raft_term term)
{
    const struct raft_log *log = &raft->log;
    if (index <= log->base_index && RAFT_MUTANT(raft, compacted_entries_are_trusted))
        return false;
    if (index < log->base_index)
        return term > log->base_term;
    if (index > raft->commit)
        return term < raft_log_term(log, raft->commit);
    return term != raft_log_term(log, index);
}

bool raft_append_contradicts(const struct raft *raft, const struct raft_append *append)
{
    if (append->contradicts_stamps && !RAFT_MUTANT(raft, terms_are_never_reused))
        return true;
    for (uint32_t i = 0; i < append->count && append->prev_index + i < raft->commit; i++) {
        if (raft_contradicts_committed(raft, append->prev_index + 1 + i, append->terms[i]))
            return true;
    }
    return raft_contradicts_committed(raft, append->prev_index, append->prev_term);
}

/* The next answer to a heartbeat reports the divergence to the leader. */
void raft_note_divergence(struct raft *raft)
{
    ASSERT(raft->role == RAFT_FOLLOWER && !raft->in_ready);
    raft->follower.divergence_report_due |= !raft->follower.has_diverged;
    raft->follower.has_diverged = raft->is_dirty = true;
    raft->follower.matched = raft->follower.acked = 0;
    raft->follower.ack_due = false;
}

bool raft_has_diverged(const struct raft *raft)
{
    return raft->follower.has_diverged;
}

bool raft_is_verified(const struct raft *raft)
{
    return raft->role == RAFT_LEADER ||
           (!raft->follower.has_diverged && raft->follower.matched >= raft->commit);
}

bool raft_has_followed_since(const struct raft *raft, raft_term term, uint64_t round)
{
    return raft->hard.term == term && raft->follower.leader_round != 0 &&
           raft->follower.first_round <= round;
}

/* ---- the leader's half ---- */

/* While this leader was paused, a majority may have started from older copies, and have committed
 * writes in a term that is not higher. They then follow this leader, until an append shows that
 * they have diverged. No such election fits into a lease, unless the copies have started with a
 * shorter election-timeout. One before the no-op prevents its commit. */
bool raft_answer_confirms_round(const struct raft *raft, const struct raft_heartbeat_answer *answer)
{
    if (answer->memory_lost)
        return false;
    return !answer->is_unverified || raft->commit < raft->leadership.noop ||
           raft->now_us - raft_leadership_confirmed_us(raft, raft->now_us) < raft->lease_us ||
           NODE_MUTANT(copies_confirm_paused_leaders);
}

/* The quorum that has committed the index may consist of earlier lives of diverged members. */
bool raft_peer_may_be_repaired(const struct raft *raft, const struct raft_peer *peer,
                               raft_index index)
{
    return peer->diverged_last == 0 || (index >= raft_peer_repair_index(raft, peer) &&
                                        raft->rounds.confirmed >= peer->diverged_round);
}

/* If a term was used twice, the log of the leader can be a prefix of the committed entries of the
 * peer. No message contradicts them then, so only the leader can detect the divergence. Its
 * heartbeats report that to the peer. */
void raft_peer_note_history(struct raft *raft, struct raft_peer *peer,
                            const struct raft_heartbeat_answer *answer)
{
    ASSERT(raft->role == RAFT_LEADER);
    peer->excess_commit = answer->received > raft->log.last ? answer->received : 0;
    if (answer->round <= peer->match_round)
        return; /* an acknowledgement may be newer than this answer */
    if (peer->diverged_last == 0)
        peer->diverged_round = answer->round;
    peer->diverged_last = answer->has_diverged ? answer->received : 0;
    if (peer->diverged_last == 0)
        return;
    peer->match = 0;
    peer->timeout_now_due = peer->last_round_was_short = false;
    raft_peer_begin_catch_up(raft, peer);
    if (peer->state != RAFT_SNAPSHOT)
        raft_peer_wait_for_snapshot(peer);
}

uint32_t raft_padding_count(const struct raft *raft)
{
    if (raft->role != RAFT_LEADER || raft->commit < raft->log.last ||
        raft->leadership.transfer_to != 0 || RAFT_MUTANT(raft, short_logs_are_not_padded))
        return 0;
    raft_index missing = 0;
    for (uint32_t i = 0; i < raft->membership.members.count; i++) {
        raft_index index = raft_peer_repair_index(raft, &raft->peers[i]);
        if (index > raft->log.last + missing && index <= raft->log.last + RAFT_PADDING_MAX)
            missing = index - raft->log.last;
    }
    return missing < PADDING_STEP ? (uint32_t)missing : PADDING_STEP;
}

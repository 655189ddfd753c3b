/* Reads without a log entry (thesis 6.4). A heartbeat round that a quorum answers proves that this
 * node was the leader when the round was sent. For the duration of the lease (6.4.1) after that, no
 * other leader can exist, so reads within the lease need no round of their own.
 *
 *   sent                                  answered by a quorum
 *   |------------ lease_us ---------------------------->|
 *        received by a voter |--------- election_min_us by the voter's clock ---------|
 *
 * A voter that answered a round votes for no other node for election_min_us after it received the
 * round, which is after the round was sent. The leader's clock may be slow and the voter's fast,
 * hence lease_us = election_min_us * (1 - drift) / (1 + drift). */
#include "raft/core/internal.h"

static uint64_t newest_answered_round(const struct raft *raft, const struct raft_peer *peer)
{
    (void)raft;
    return peer->round_acked;
}

/* Returns the time of the next regular heartbeat, a multiple of the interval. All groups of a
 * process share one clock, so their heartbeats are made in the same turn, and one frame to each
 * node contains all of them. */
uint64_t raft_next_heartbeat_us(const struct raft *raft)
{
    uint64_t interval_us = raft->config.heartbeat_us;
    return raft->now_us - raft->now_us % interval_us + interval_us;
}

/* Sends a heartbeat to each member if the interval is over or a read waits for one. The answers to
 * this round confirm every read that arrived before the round was sent (thesis 6.4). If too many
 * rounds are unanswered, reads wait for the next regular heartbeat. */
void raft_send_heartbeat_round(struct raft *raft)
{
    ASSERT(raft->role == RAFT_LEADER);
    bool has_place = raft->rounds.newest - raft->rounds.confirmed < RAFT_READ_ROUNDS_MAX;
    if (!raft->rounds.is_due && !(raft->rounds.is_wanted && has_place))
        return;
    raft->rounds.is_due = raft->rounds.is_wanted = false;
    raft->rounds.newest++;
    raft->rounds.sent_us[raft->rounds.newest % RAFT_ROUND_TIMES] = raft->now_us;
    raft->rounds.due_us = raft_next_heartbeat_us(raft);
    for (uint32_t i = 0; i < raft->membership.members.count; i++) {
        struct raft_peer *peer = &raft->peers[i];
        if (peer->id == raft->config.id)
            continue;
        struct raft_message *message = raft_add_message(raft, RAFT_HEARTBEAT, peer->id);
        message->heartbeat = (struct raft_heartbeat){.round = raft->rounds.newest,
                                                     .commit = raft->commit,
                                                     .entries_lost = peer->match < peer->lost_match,
                                                     .excess_commit = peer->excess_commit,
                                                     .last_index = raft->log.last};
        /* Repeat TIMEOUT_NOW: the first one may have been lost. */
        raft_continue_transfer(raft, peer);
    }
}

/* Records the newest heartbeat round that a quorum has answered. Reads that wait for this round or
 * an earlier one may then be answered. */
void raft_confirm_rounds(struct raft *raft)
{
    ASSERT(raft->role == RAFT_LEADER);
    uint64_t reached = raft_find_quorum_value(raft, newest_answered_round, raft->rounds.newest);
    ASSERT(reached <= raft->rounds.newest);
    if (reached <= raft->rounds.confirmed)
        return;
    raft->rounds.confirmed = reached;
    if (RAFT_MUTANT(raft, lease_counts_from_answer))
        raft->rounds.sent_us[reached % RAFT_ROUND_TIMES] = raft->now_us;
}

/* A diverged peer that this leader cannot repair yet helps with no commit. If the leader needs it
 * for a quorum, the leader must step down, so that a node with another history can be elected. */
static uint64_t last_contact_us(const struct raft *raft, const struct raft_peer *peer)
{
    return raft_peer_may_be_repaired(raft, peer, raft->commit) ? peer->contact_us : 0;
}

/* Returns whether a quorum has answered within the last `within_us`. A leader without such contact
 * must step down (thesis 6.2), because another leader may exist, and clients would wait here in
 * vain. */
bool raft_quorum_is_in_contact(const struct raft *raft, uint64_t within_us)
{
    ASSERT(raft->role == RAFT_LEADER);
    uint64_t contact_us = raft_find_quorum_value(raft, last_contact_us, raft->now_us);
    return raft->now_us - contact_us < within_us;
}

void raft_note_keepalive_answer(struct raft *raft, uint64_t now_us, raft_node peer, raft_term term)
{
    raft_set_time(raft, now_us);
    struct raft_peer *found = raft_peer_find(raft, peer);
    if (raft->role == RAFT_LEADER && term == raft->hard.term && found != NULL)
        found->contact_us = raft->now_us;
}

/* Returns whether no other leader can exist at now_us (L9). A lone voter keeps its lease for as
 * long as it leads, because no other node can be elected. A leader that is not in its newest
 * configuration has no lease: if only one voter is left, that voter campaigns immediately after a
 * restart, without waiting for the end of any lease. */
bool raft_has_lease(const struct raft *raft, uint64_t now_us)
{
    if (raft->role != RAFT_LEADER)
        return false;
    if (!raft_is_voter(raft) && !RAFT_MUTANT(raft, lease_outside_configuration))
        return false;
    if (raft_is_lone_voter(raft))
        return true;
    /* The members may have changed since the answers arrived. Only a quorum of the current ones
     * counts. */
    uint64_t round = raft_find_quorum_value(raft, newest_answered_round, raft->rounds.newest);
    if (round < raft->rounds.lease_min || raft->rounds.newest - round >= RAFT_ROUND_TIMES)
        return false;
    uint64_t sent_us = raft->rounds.sent_us[round % RAFT_ROUND_TIMES];
    ASSERT(sent_us <= now_us);
    return now_us - sent_us < raft->lease_us;
}

uint64_t raft_leadership_confirmed_us(const struct raft *raft, uint64_t now_us)
{
    ASSERT(raft->role == RAFT_LEADER);
    if (raft_is_lone_voter(raft))
        return now_us;
    uint64_t round = raft_find_quorum_value(raft, newest_answered_round, raft->rounds.newest);
    bool is_known = round > 0 && raft->rounds.newest - round < RAFT_ROUND_TIMES;
    return is_known ? raft->rounds.sent_us[round % RAFT_ROUND_TIMES] : 0;
}

/* Ends the lease for the rest of this term, because the voters elect the target of a transfer
 * although the lease is still valid. TIMEOUT_NOW can reach the target arbitrarily late. So no
 * heartbeat round of this term may renew the lease, neither an unanswered nor a later one (L9). */
void raft_give_up_lease(struct raft *raft)
{
    ASSERT(raft->role == RAFT_LEADER);
    if (RAFT_MUTANT(raft, transfer_keeps_lease))
        return;
    if (RAFT_MUTANT(raft, transfer_keeps_open_round))
        raft->rounds.lease_min = raft->rounds.confirmed + 1;
    else if (RAFT_MUTANT(raft, transfer_keeps_later_rounds))
        raft->rounds.lease_min = raft->rounds.newest + 1;
    else
        raft->rounds.lease_min = UINT64_MAX;
}

bool raft_has_given_up_lease(const struct raft *raft)
{
    ASSERT(raft->role == RAFT_LEADER);
    return raft->rounds.lease_min == UINT64_MAX;
}

bool raft_is_ready_leader(const struct raft *raft)
{
    ASSERT(raft->role != RAFT_LEADER || raft->leadership.noop > 0);
    return raft->role == RAFT_LEADER &&
           (raft->applied >= raft->leadership.noop || RAFT_MUTANT(raft, serve_before_noop));
}

/* A heartbeat round that was sent before the read arrived proves nothing for this read, so the read
 * waits for the next round (thesis 6.4). */
struct raft_read raft_read(struct raft *raft, uint64_t now_us, bool may_use_lease)
{
    raft_set_time(raft, now_us);
    if (!raft_is_ready_leader(raft))
        return (struct raft_read){RAFT_READ_NOT_LEADER, 0};
    if (raft_is_lone_voter(raft) || (may_use_lease && raft_has_lease(raft, now_us)))
        return (struct raft_read){RAFT_READ_NOW, 0};
    if (RAFT_MUTANT(raft, read_confirmed_by_older_round))
        return (struct raft_read){RAFT_READ_WAIT, raft->rounds.newest};
    raft->rounds.is_wanted = true;
    raft->is_dirty = true;
    return (struct raft_read){RAFT_READ_WAIT, raft->rounds.newest + 1};
}

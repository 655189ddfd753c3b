/* Elections (thesis 3.4, 3.6.1, 4.2.3, 9.6) and leadership transfer (3.10).
 *
 *                timeout              quorum of pre-votes           quorum of votes
 *     FOLLOWER ----------> PRE_CANDIDATE ------------> CANDIDATE ------------------> LEADER
 *        ^  \__________________ TIMEOUT_NOW ______________^                            |
 *        |<------------------ a leader of the term, or a higher term ------------------|
 *        |<---------------- no contact to a quorum for timeout_max_us -----------------|
 *
 * Vote stickiness protects the leader's lease (L9, lease.c): a node that had contact to a leader
 * within election_min_us refuses every vote and pre-vote. A restarted node does not remember its
 * last contact, so it refuses for the first election_min_us after the start. */
#include "base/util/mutants.h"
#include "raft/core/internal.h"

/* Returns whether this node started so recently that it must not vote or campaign yet. Before the
 * restart, it may have confirmed the lease of a leader (L9), so it waits until that lease has
 * certainly ended. A lone voter need not wait: any other leader is not in its own newest
 * configuration and has no lease (lease.c). */
static bool must_wait_after_start(const struct raft *raft)
{
    if (raft->is_new || RAFT_MUTANT(raft, vote_at_once_after_restart))
        return false;
    return raft->now_us - raft->started_us < raft->config.election_min_us &&
           !raft_is_lone_voter(raft);
}

static bool has_leader_contact(const struct raft *raft)
{
    if (raft->role == RAFT_LEADER)
        return raft_quorum_is_in_contact(raft, raft->config.election_min_us);
    return raft->has_contact && raft->now_us - raft->contact_us < raft->config.election_min_us;
}

/* Returns whether a leader may still have a valid lease, so that this node must support no other
 * candidate (thesis 4.2.3 and 6.4.1). This also prevents removed or returning servers from
 * disrupting the group. */
bool raft_leader_may_have_lease(const struct raft *raft)
{
    if (must_wait_after_start(raft))
        return true;
    return has_leader_contact(raft) && !RAFT_MUTANT(raft, no_stickiness);
}

void raft_note_leader_contact(struct raft *raft)
{
    ASSERT(raft->role == RAFT_FOLLOWER && raft->leader != 0);
    raft->has_contact = true;
    raft->contact_us = raft->now_us;
    raft->timeouts_skipped = 0;
    raft_restart_election_timer(raft);
}

void raft_note_keepalive(struct raft *raft, uint64_t now_us, raft_node leader, raft_term term)
{
    raft_set_time(raft, now_us);
    bool follows = raft->role == RAFT_FOLLOWER && raft->leader == leader && leader != 0;
    if (follows && term == raft->hard.term && !raft->promises_lost)
        raft_note_leader_contact(raft);
}

/* Returns whether this node is a voter, or was one until a change that is not known to be committed
 * yet. A voter that is being removed still campaigns (thesis 4.2.2, figure 4.6). It may be the only
 * node with a log that is complete enough to win the election and to commit the removal. */
static bool is_voter_or_leaving(const struct raft *raft)
{
    if (raft_is_voter(raft))
        return true;
    const struct raft_members *before = &raft->membership_before.members;
    const struct raft_member *self = raft_members_find(before, raft->config.id);
    return raft->commit < raft->membership.index && self != NULL && self->is_voter;
}

/* Returns whether this node may start a campaign for the next term. */
static bool may_campaign(const struct raft *raft)
{
    if (raft->rows_lost || raft->promises_lost || raft->memory.is_lost || !raft->is_electable)
        return false;
    return raft->hard.term < RAFT_TERM_MAX && is_voter_or_leaving(raft);
}

/* Requests votes from all other voters; the next raft_ready sends the messages. Earlier answers of
 * the voters do not count for this campaign. */
static void request_votes(struct raft *raft)
{
    ASSERT(raft->role == RAFT_PRE_CANDIDATE || raft->role == RAFT_CANDIDATE);
    for (uint32_t i = 0; i < raft->membership.members.count; i++) {
        struct raft_peer *peer = &raft->peers[i];
        peer->has_granted = false;
        peer->vote_request_due = peer->is_voter && peer->id != raft->config.id;
    }
    raft->is_dirty = true;
}

static void count_own_vote(struct raft *raft)
{
    struct raft_peer *self = raft_peer_find(raft, raft->config.id);
    if (self != NULL) /* a removed member can lead without counting itself (thesis 4.2.2) */
        self->has_granted = true;
    raft_count_votes(raft);
}

/* Enters the next term as a candidate. The new term and the vote for this node itself are stored
 * together. Otherwise a crash could keep the term, but lose the vote, and this node could vote for
 * another candidate. */
static void start_campaign(struct raft *raft, bool is_transfer)
{
    ASSERT(may_campaign(raft) && raft->role != RAFT_LEADER);
    raft_set_hard_state(raft, raft->hard.term + 1, raft->config.id);
    raft->leader = 0;
    raft_set_role(raft, RAFT_CANDIDATE);
    raft->campaign_is_transfer = is_transfer;
    raft->counters.campaigns++;
    request_votes(raft);
    /* The vote of this node for itself counts once it is durable (raft_on_vote_stored). So this
     * node cannot vote for another candidate in this term, not even after a crash. */
    if (RAFT_MUTANT(raft, candidate_asks_before_stored))
        count_own_vote(raft);
}

void raft_on_vote_stored(struct raft *raft)
{
    ASSERT(raft->role == RAFT_CANDIDATE && raft->hard_stored == raft->hard_generation);
    count_own_vote(raft);
}

/* Requests pre-votes, to find out whether this node could win an election (thesis 9.6). It does not
 * increase its term yet, because a higher term would depose a working leader. */
static void start_pre_vote(struct raft *raft)
{
    ASSERT(raft->role != RAFT_LEADER && raft->hard.term < RAFT_TERM_MAX);
    raft->leader = 0;
    raft_set_role(raft, RAFT_PRE_CANDIDATE);
    request_votes(raft);
    count_own_vote(raft);
}

/* Clears the known leader when the election timeout expires. Otherwise a node that may not
 * campaign, such as a learner or a removed server, would report its last leader for ever. Clients
 * would be redirected to that leader, and an outdated member list would be treated as current. */
static void clear_known_leader(struct raft *raft)
{
    raft->leader = 0;
    raft->role_changed = true;
    raft->is_dirty = true;
}

/* Starts an election if this node may campaign. A lone voter needs no other votes and skips the
 * pre-vote. Any other node first requests pre-votes, but only if no leader can have a valid
 * lease. */
void raft_start_election(struct raft *raft)
{
    ASSERT(raft->role != RAFT_LEADER);
    raft_restart_election_timer(raft);
    if (raft->leader != 0 && !raft_leader_may_have_lease(raft))
        clear_known_leader(raft);
    /* A learner polls, too, because it may have missed its promotion. */
    bool is_member = raft_peer_find(raft, raft->config.id) != NULL || is_voter_or_leaving(raft);
    if (raft->memory.is_lost && is_member && raft->hard.term < RAFT_TERM_MAX &&
        !raft_leader_may_have_lease(raft)) {
        raft_begin_poll(raft);
        start_pre_vote(raft);
    }
    if (!may_campaign(raft) || raft->hard_stored != raft->hard_generation)
        /* The current term is not durable yet, so the next term could not become durable soon
         * either. */
        return;
    if (raft_is_lone_voter(raft))
        start_campaign(raft, false);
    else if (raft->timeouts_skipped < raft->health_level)
        raft->timeouts_skipped++; /* A healthier voter may win in the meantime. */
    else if (!raft_leader_may_have_lease(raft))
        start_pre_vote(raft);
}

/* Queues the answer to a vote request. A granted pre-vote contains the requested term, which this
 * node has not entered. Every other answer contains the term of this node. From it, a candidate
 * with an older term learns that it is out of date. */
static void queue_vote_answer(struct raft *raft, const struct raft_message *request,
                              bool is_granted)
{
    bool is_pre_vote = request->kind == RAFT_PRE_VOTE;
    struct raft_message answer = {
        .kind = is_pre_vote ? RAFT_PRE_VOTE_ANSWER : RAFT_VOTE_ANSWER,
        .to = request->from,
        .term = is_pre_vote && is_granted ? request->term : raft->hard.term,
        .vote_answer = {.is_granted = is_granted,
                        .memory_lost = raft->memory.is_lost,
                        .voters_hash = raft_voters_hash(raft)},
    };
    raft_queue_answer(raft, &answer);
}

/* Returns whether the log of the candidate is at least as up-to-date as this log (thesis 3.6.1). So
 * only a candidate with all committed entries can win. */
static bool log_is_up_to_date(const struct raft *raft, const struct raft_vote *vote)
{
    if (raft->memory.is_lost && !NODE_MUTANT(cache_votes_without_memory))
        return false;
    return raft_log_is_up_to_date(&raft->log, vote->last_index, vote->last_term) ||
           RAFT_MUTANT(raft, vote_for_shorter_log);
}

/* Answers a request for a pre-vote. A pre-vote promises nothing and changes no state of the voter
 * (thesis 9.6). */
void raft_on_pre_vote(struct raft *raft, const struct raft_message *message)
{
    bool may_win = message->term > raft->hard.term && log_is_up_to_date(raft, &message->vote);
    bool is_granted = !raft_leader_may_have_lease(raft) &&
                      (message->vote.is_poll ? raft_agrees_to_poll(raft, &message->vote) : may_win);
    queue_vote_answer(raft, message, is_granted);
}

/* Returns whether this node must refuse every candidate now, because a leader may still have a
 * valid lease. A leader that transfers its leadership has given up its lease before (thesis 4.2.3).
 * But a node that has just started waits even then, because it may have confirmed the lease of
 * another leader. */
static bool must_refuse_all_votes(const struct raft *raft, const struct raft_vote *vote)
{
    return vote->is_transfer ? must_wait_after_start(raft) : raft_leader_may_have_lease(raft);
}

/* Returns whether this node may still vote for the candidate in this term. A node votes only once
 * in a term. It does not vote at all when it already follows the leader of the term (thesis
 * 3.4). */
static bool may_vote_for(const struct raft *raft, raft_node candidate)
{
    ASSERT(candidate != 0); /* In hard.vote, 0 means that this node has not voted. */
    if (RAFT_MUTANT(raft, vote_twice_in_a_term))
        return raft->role == RAFT_FOLLOWER;
    return raft->hard.vote == candidate || (raft->hard.vote == 0 && raft->leader == 0);
}

/* Answers a vote request. The checks must have this order:
 *
 * 1. If a leader may still have a valid lease, a request with a later term is ignored and this node
 * keeps its own term. Otherwise a removed server would depose the leader just because its term is
 * higher.
 *
 * 2. The later term is adopted before the logs are compared, because even a candidate that does not
 * win must end an older term. */
void raft_on_vote(struct raft *raft, const struct raft_message *message)
{
    bool refuses = must_refuse_all_votes(raft, &message->vote);
    if (message->term > raft->hard.term) {
        if (refuses)
            /* Thesis 4.2.3: the request of a refused candidate does not change this node's term. */
            return;
        raft_become_follower(raft, message->term, 0);
    }
    bool is_granted = message->term == raft->hard.term && !refuses &&
                      may_vote_for(raft, message->from) && log_is_up_to_date(raft, &message->vote);
    if (is_granted) {
        ASSERT(raft->role == RAFT_FOLLOWER || raft->role == RAFT_PRE_CANDIDATE);
        if (raft->role == RAFT_PRE_CANDIDATE)
            raft_become_follower(raft, raft->hard.term, 0);
        if (raft->hard.vote != message->from)
            raft_set_hard_state(raft, raft->hard.term, message->from);
        raft_restart_election_timer(raft);
    }
    queue_vote_answer(raft, message, is_granted);
}

/* Counts a granted vote. Answers to an earlier campaign have another term and are ignored. */
void raft_on_vote_answer(struct raft *raft, const struct raft_message *message)
{
    bool is_pre_vote = message->kind == RAFT_PRE_VOTE_ANSWER;
    enum raft_role requesting = is_pre_vote ? RAFT_PRE_CANDIDATE : RAFT_CANDIDATE;
    raft_term requested_term = is_pre_vote ? raft->hard.term + 1 : raft->hard.term;
    struct raft_peer *peer = raft_peer_find(raft, message->from);
    if (raft->role != requesting || message->term != requested_term || peer == NULL)
        return;
    if (!message->vote_answer.is_granted)
        return;
    peer->has_granted = true;
    peer->has_lost_memory = message->vote_answer.memory_lost;
    peer->voters_difference = message->vote_answer.voters_hash ^ raft_voters_hash(raft);
    raft_count_votes(raft);
}

static uint64_t vote_is_granted(const struct raft *raft, const struct raft_peer *peer)
{
    (void)raft;
    return peer->has_granted;
}

/* Makes the winner of an election the leader. It sends a heartbeat at once (thesis 3.4) and appends
 * a no-op of its own term (thesis 6.4). Committing the no-op commits all earlier entries and shows
 * the leader the true commit index. */
static void become_leader(struct raft *raft)
{
    ASSERT(raft->role == RAFT_CANDIDATE && raft->hard.vote == raft->config.id);
    raft->leader = raft->config.id;
    raft_set_role(raft, RAFT_LEADER);
    raft->counters.elections_won++;
    raft_reset_peers(raft);
    raft->rounds.confirmed = raft->rounds.newest;
    raft->rounds.lease_min = raft->rounds.newest + 1;
    raft->rounds.is_due = true;
    raft->rounds.is_wanted = false;
    raft->rounds.due_us = raft->now_us;
    raft->leadership.transfer_to = 0;
    raft->leadership.has_resigned = false;
    raft->timeouts_skipped = 0;
    raft_log_append(&raft->log, raft->hard.term);
    raft->leadership.noop = raft->log.last;
    raft->leadership.noop_due = true;
}

/* Counts the votes of the newest configuration. A quorum of pre-votes starts the real campaign; a
 * quorum of votes makes this node the leader. */
void raft_count_votes(struct raft *raft)
{
    ASSERT(raft->role == RAFT_PRE_CANDIDATE || raft->role == RAFT_CANDIDATE);
    if (raft->memory.is_lost) {
        raft_count_poll(raft);
        return;
    }
    const struct raft_peer *self = raft_peer_find(raft, raft->config.id);
    bool own = self != NULL && self->has_granted;
    if (raft_find_quorum_value(raft, vote_is_granted, own) == 0)
        return;
    /* may_campaign can have become false since the requests were sent. */
    if (raft->role == RAFT_PRE_CANDIDATE && may_campaign(raft))
        start_campaign(raft, false);
    else if (raft->role == RAFT_CANDIDATE)
        become_leader(raft);
}

/* Sends the vote requests that are due. A candidate first waits until its vote for itself is
 * durable. Otherwise this could happen: the candidate wins votes for its log and crashes before its
 * vote and the end of its log are durable. It restarts with a shorter log, campaigns in the same
 * term again, and wins by votes that were given for the longer log. */
void raft_send_vote_requests(struct raft *raft)
{
    ASSERT(raft->role == RAFT_PRE_CANDIDATE || raft->role == RAFT_CANDIDATE);
    bool is_pre_vote = raft->role == RAFT_PRE_CANDIDATE;
    if (!is_pre_vote && raft->hard_stored != raft->hard_generation &&
        !RAFT_MUTANT(raft, candidate_asks_before_stored))
        return;
    for (uint32_t i = 0; i < raft->membership.members.count; i++) {
        struct raft_peer *peer = &raft->peers[i];
        if (!peer->vote_request_due)
            continue;
        peer->vote_request_due = false;
        struct raft_message *request =
            raft_add_message(raft, is_pre_vote ? RAFT_PRE_VOTE : RAFT_VOTE, peer->id);
        request->term = raft->hard.term + is_pre_vote;
        request->vote = (struct raft_vote){
            .last_index = raft->log.last,
            .last_term = raft_log_last_term(&raft->log),
            .is_transfer = !is_pre_vote && raft->campaign_is_transfer,
            .is_poll = raft->memory.is_lost,
        };
    }
}

/* Starts an election at once, without a pre-vote, because the leader transfers its leadership to
 * this node (thesis 3.10). */
void raft_on_timeout_now(struct raft *raft)
{
    ASSERT(raft->role == RAFT_FOLLOWER);
    if (may_campaign(raft) && !must_wait_after_start(raft))
        start_campaign(raft, true);
}

/* Starts a new term after a failed transfer and returns true, or returns false if this is not
 * necessary or not possible. After a failed transfer, the leader has no lease for the rest of its
 * term, and each read costs a heartbeat round. So the leader steps down and campaigns for the next
 * term at once. The voters accept this although they had contact to a leader recently. This is
 * safe, because the leader has given up its lease. If the former target campaigns for the same
 * term, each voter still votes only once.
 *
 * The leader first waits until it has contact to a quorum: otherwise it would lose the election,
 * and the followers that it still reaches would lose their leader. It also waits until the no-op of
 * this term is committed, because a further term would only add an uncommitted entry. */
bool raft_campaign_after_failed_transfer(struct raft *raft)
{
    ASSERT(raft->role == RAFT_LEADER);
    if (!raft_has_given_up_lease(raft) || raft->leadership.transfer_to != 0 ||
        raft->commit < raft->leadership.noop)
        return false;
    if (!raft_is_voter(raft) || !may_campaign(raft) || must_wait_after_start(raft) ||
        !raft_quorum_is_in_contact(raft, raft->config.election_min_us))
        return false;
    raft_become_follower(raft, raft->hard.term, 0);
    start_campaign(raft, true);
    return true;
}

/* The leader gives up its lease before TIMEOUT_NOW can be sent, because the target may win its
 * election while this node still has the role of the leader. */
enum raft_err raft_transfer_leadership(struct raft *raft, uint64_t now_us, raft_node to)
{
    raft_set_time(raft, now_us);
    struct raft_peer *peer = raft_peer_find(raft, to);
    if (raft->role != RAFT_LEADER)
        return RAFT_NOT_LEADER;
    if (peer == NULL || !peer->is_voter || to == raft->config.id)
        return RAFT_UNKNOWN;
    if (raft->leadership.transfer_to != 0 || raft->leadership.noop_due)
        return RAFT_NOT_YET;
    raft_give_up_lease(raft);
    raft->leadership.transfer_to = to;
    raft->leadership.transfer_deadline_us = now_us + raft->config.election_max_us;
    raft_continue_transfer(raft, peer);
    raft->is_dirty = true;
    return RAFT_OK;
}

bool raft_is_transferring(const struct raft *raft)
{
    ASSERT(raft->leadership.transfer_to == 0 || raft->role == RAFT_LEADER);
    return raft->leadership.transfer_to != 0;
}

/* Only records the request, so the caller may call this function in the middle of a turn. The next
 * raft_tick steps down (raft.c). */
void raft_resign(struct raft *raft)
{
    ASSERT(!raft->in_ready);
    raft->leadership.has_resigned = raft->role == RAFT_LEADER;
}

void raft_campaign_now(struct raft *raft)
{
    ASSERT(!raft->in_ready);
    if (raft->role == RAFT_LEADER)
        raft_give_up_lease(raft);
    else
        raft->election_deadline_us = raft->now_us;
}

bool raft_store_term(struct raft *raft, raft_term term)
{
    ASSERT(!raft->in_ready && term <= RAFT_TERM_MAX);
    if (term > raft->hard.term)
        raft_become_follower(raft, term, 0);
    return raft->hard_stored == raft->hard_generation;
}

void raft_set_electable(struct raft *raft, bool is_electable)
{
    ASSERT(!raft->in_ready);
    raft->is_electable = is_electable;
}

void raft_set_election_timeout(struct raft *raft, uint64_t timeout_us)
{
    const struct raft_config *config = &raft->config;
    ASSERT(!raft->in_ready && timeout_us >= config->election_min_us);
    if (timeout_us == raft->timeout_min_us)
        return;
    raft->timeout_min_us = timeout_us;
    raft->timeout_max_us = timeout_us * config->election_max_us / config->election_min_us;
    if (!raft_is_lone_voter(raft)) /* After its start, a lone voter campaigns at once. */
        raft_restart_election_timer(raft);
}

void raft_set_health_level(struct raft *raft, uint8_t health_level)
{
    ASSERT(!raft->in_ready && health_level <= RAFT_HEALTH_LEVEL_MAX);
    raft->health_level = health_level;
}

/* Construction, and dispatch of messages.
 *
 * raft_step handles a message in three steps. message_is_sane detects messages that no correct peer
 * sends (L11). If the message has a later term, this node becomes a follower (thesis 3.3). Then the
 * function for the kind of message handles it. No function here sends or stores anything. Each
 * change sets is_dirty, and the next raft_ready (ready.c) reports it to the caller. */
#include "raft/core/internal.h"

#include "base/util/mem.h"

static void check_config(const struct raft_config *config)
{
    ASSERT(config->id != 0 && config->heartbeat_us > 0);
    ASSERT(config->heartbeat_us < config->election_min_us);
    ASSERT(config->election_min_us < config->election_max_us);
    ASSERT(config->clock_drift_ppm < 500000);
    ASSERT(config->append_entries_max > 0 && config->inflight_max > 0);
}

/* Returns the duration of the lease: election_min_us * (1 - drift) / (1 + drift), see lease.c. The
 * quotient and the remainder of the division are multiplied separately, so no product overflows 64
 * bits. */
static uint64_t compute_lease_us(const struct raft_config *config)
{
    if (RAFT_MUTANT_CONFIG(config, lease_ignores_drift))
        return config->election_min_us;
    uint64_t million = 1000000, drift = config->clock_drift_ppm;
    return config->election_min_us / (million + drift) * (million - drift) +
           config->election_min_us % (million + drift) * (million - drift) / (million + drift);
}

/* Restores the newest configuration of the log and the one before it (members.c). */
static void restore_members(struct raft *raft, const struct raft_restored *restored)
{
    raft->membership = raft->membership_before = restored->membership;
    ASSERT(restored->membership.index <= raft->log.last);
    for (size_t i = 0; i < restored->change_count; i++) {
        raft->membership_before = raft->membership;
        raft->membership = restored->changes[i];
        ASSERT(raft->membership.index > raft->membership_before.index);
        ASSERT(raft->membership.index > raft->log.base_index);
    }
    raft_update_peers(raft);
}

/* Restores the state that was read from disk. The commit index on disk may be outdated. So the
 * commit index becomes the highest of three positions: the one on disk, the applied index and the
 * log start. */
static void restore_state(struct raft *raft, const struct raft_restored *restored)
{
    raft_log_init(&raft->log, restored);
    raft->hard = restored->hard;
    raft->rows_lost = restored->rows_lost;
    raft->promises_lost = restored->promises_lost;
    raft->is_new = restored->is_new;
    raft->memory.is_lost = raft->follower.has_diverged = restored->memory_lost;
    raft->applied = restored->applied;
    raft->commit = restored->commit;
    if (raft->commit < raft->applied)
        raft->commit = raft->applied;
    if (raft->commit < raft->log.base_index)
        raft->commit = raft->log.base_index;
    restore_members(raft, restored);
}

/* The first raft_ready reports the role even if nothing has happened, so the caller does not need
 * to know the initial role. */
struct raft *raft_new(const struct raft_config *config, const struct raft_restored *restored,
                      uint64_t now_us)
{
    check_config(config);
    struct raft *raft = mem_zero(sizeof(*raft));
    raft->config = *config;
    raft->lease_us = compute_lease_us(config);
    raft->timeout_min_us = config->election_min_us;
    raft->timeout_max_us = config->election_max_us;
    raft->prng = prng_init(config->seed);
    raft->now_us = raft->started_us = now_us;
    raft->is_electable = true;
    raft->is_dirty = true;
    raft->role_changed = true;
    restore_state(raft, restored);
    raft_restart_election_timer(raft);
    if (raft_is_lone_voter(raft))
        raft->election_deadline_us = now_us; /* no other voter exists: campaign at once */
    raft_check(raft);
    return raft;
}

void raft_free(struct raft *raft)
{
    if (raft == NULL)
        return;
    raft_log_fini(&raft->log);
    raft_free_peers(raft);
    mem_free(raft->outbox.messages);
    mem_free(raft);
}

/* ---- messages ---- */

/* Follows the leader that sent this message (thesis 3.4). Returns false if this node already leads
 * or follows another leader in the same term. A term has only one leader, so no correct peer can
 * have sent the message. */
static bool follow_sender(struct raft *raft, const struct raft_message *message)
{
    ASSERT(message->term == raft->hard.term);
    bool is_impossible =
        raft->role == RAFT_LEADER || (raft->leader != 0 && raft->leader != message->from);
    if (is_impossible) {
        raft_count_refused_message(raft);
        return false;
    }
    if (raft->leader == 0)
        raft_become_follower(raft, message->term, message->from);
    raft_note_leader_contact(raft);
    return true;
}

static struct raft_accepted handle_leader_message(struct raft *raft,
                                                  const struct raft_message *message)
{
    struct raft_accepted none = {1, 0};
    if (message->term < raft->hard.term) {
        raft_answer_stale_leader(raft, message);
        return none;
    }
    if (message->term > raft->hard.term)
        raft_become_follower(raft, message->term, 0);
    if (!follow_sender(raft, message))
        return none;
    if (message->kind == RAFT_APPEND)
        return raft_on_append(raft, message);
    if (message->kind == RAFT_HEARTBEAT)
        raft_on_heartbeat(raft, message);
    else if (message->kind == RAFT_INSTALL)
        raft_on_install(raft, message);
    else
        raft_on_timeout_now(raft);
    return none;
}

/* Returns whether an answer belongs to the current term. An answer of a later term makes this node
 * a follower. An answer of an earlier term is outdated. */
static bool answer_is_current(struct raft *raft, const struct raft_message *message)
{
    if (message->term > raft->hard.term)
        raft_become_follower(raft, message->term, 0);
    return message->term == raft->hard.term;
}

/* Handles an answer from a peer. It may be late: from an earlier term, for an earlier role, or from
 * a node that is no longer a member. The functions for each kind check the role and the sender. */
static void handle_answer(struct raft *raft, const struct raft_message *message)
{
    /* A granted pre-vote has the term of the planned campaign, which no node has entered yet. */
    bool is_of_next_term = message->kind == RAFT_PRE_VOTE_ANSWER && message->vote_answer.is_granted;
    if (!is_of_next_term && !answer_is_current(raft, message))
        return;
    if (message->kind == RAFT_APPEND_ANSWER)
        raft_on_append_answer(raft, message);
    else if (message->kind == RAFT_HEARTBEAT_ANSWER)
        raft_on_heartbeat_answer(raft, message);
    else
        raft_on_vote_answer(raft, message);
}

static bool message_is_sane(const struct raft *raft, const struct raft_message *message)
{
    if (message->to != raft->config.id || message->from == raft->config.id || message->from == 0)
        return false;
    /* Term 0 means that the sender has not seen an election. The only message that such a node
     * sends is a refused pre-vote. */
    bool may_be_zero = message->kind == RAFT_PRE_VOTE_ANSWER && !message->vote_answer.is_granted;
    return (message->term > 0 || may_be_zero) && message->term <= RAFT_TERM_MAX;
}

/* Returns whether this node must ignore the message. L4: a node that lost its vote or its log
 * ignores every message. Otherwise it could vote twice in a term or acknowledge entries that it no
 * longer has. */
static bool must_ignore_message(const struct raft *raft, const struct raft_message *message)
{
    bool is_vote = message->kind == RAFT_VOTE || message->kind == RAFT_PRE_VOTE;
    if (is_vote && RAFT_MUTANT(raft, amnesiac_votes))
        return false;
    if (!is_vote && RAFT_MUTANT(raft, amnesiac_acknowledges))
        return false;
    return raft->promises_lost;
}

/* Every valid message sets is_dirty, even if it changes nothing. An unnecessary raft_ready costs
 * little, but a missing one would delay an answer until the next timeout. */
struct raft_accepted raft_step(struct raft *raft, uint64_t now_us,
                               const struct raft_message *message)
{
    struct raft_accepted none = {1, 0};
    raft_set_time(raft, now_us);
    if (!message_is_sane(raft, message)) {
        raft_count_refused_message(raft);
        return none;
    }
    if (must_ignore_message(raft, message))
        return none;
    raft->is_dirty = true;
    switch (message->kind) {
    case RAFT_PRE_VOTE:
        raft_on_pre_vote(raft, message);
        return none;
    case RAFT_VOTE:
        raft_on_vote(raft, message);
        return none;
    case RAFT_APPEND:
    case RAFT_HEARTBEAT:
    case RAFT_INSTALL:
    case RAFT_TIMEOUT_NOW:
        return handle_leader_message(raft, message);
    case RAFT_PRE_VOTE_ANSWER:
    case RAFT_VOTE_ANSWER:
    case RAFT_APPEND_ANSWER:
    case RAFT_HEARTBEAT_ANSWER:
        handle_answer(raft, message);
        return none;
    }
    raft_count_refused_message(raft); /* the kind of the message is unknown */
    return none;
}

/* ---- time ---- */

/* Steps down if the leader has no contact to a quorum, so that its clients find the new leader
 * instead of waiting for commits that cannot happen. Otherwise starts a heartbeat when it is time
 * for one. */
static void tick_leader(struct raft *raft)
{
    if (raft->leadership.has_resigned || !raft_quorum_is_in_contact(raft, raft->timeout_max_us)) {
        raft_become_follower(raft, raft->hard.term, 0);
        return;
    }
    if (raft->leadership.transfer_to != 0 && raft->now_us >= raft->leadership.transfer_deadline_us)
        /* Thesis 3.10: the leader aborts the transfer. It has no lease for the rest of the term
         * (L9). */
        raft->leadership.transfer_to = 0;
    if (raft_campaign_after_failed_transfer(raft))
        return;
    if (raft->now_us < raft->rounds.due_us)
        return;
    raft->rounds.is_due = true;
    raft->rounds.due_us = raft_next_heartbeat_us(raft);
    raft->is_dirty = true;
}

/* A node that lost its vote or its log (L4) does not campaign: it could win an election although
 * its log lacks committed entries. */
void raft_tick(struct raft *raft, uint64_t now_us)
{
    raft_set_time(raft, now_us);
    if (raft->promises_lost)
        return;
    if (raft->role == RAFT_LEADER)
        tick_leader(raft);
    else if (now_us >= raft->election_deadline_us)
        raft_start_election(raft);
}

uint64_t raft_deadline(const struct raft *raft)
{
    if (raft->promises_lost)
        return UINT64_MAX;
    return raft->role == RAFT_LEADER ? raft->rounds.due_us : raft->election_deadline_us;
}

/* ---- reports of the caller ---- */

/* Returns 0 until raft_ready has reported the no-op. So the caller appends first the no-op and then
 * its own entries, in the order of their indexes. */
raft_index raft_reserve_next_index(struct raft *raft)
{
    ASSERT(!raft->in_ready);
    if (raft->role != RAFT_LEADER || raft->leadership.noop_due)
        return 0;
    raft_log_append(&raft->log, raft->hard.term);
    raft->is_dirty = true;
    return raft->log.last;
}

void raft_note_applied(struct raft *raft, raft_index index)
{
    ASSERT(!raft->in_ready);
    ASSERT(index >= raft->applied && index <= raft->commit);
    raft->applied = index;
}

void raft_note_compacted(struct raft *raft, raft_index index)
{
    ASSERT(!raft->in_ready);
    ASSERT(index <= raft->applied && index <= raft->log.stored);
    if (index > raft->log.base_index)
        raft_log_compact(&raft->log, index);
}

void raft_note_unreachable(struct raft *raft, raft_node peer_id)
{
    ASSERT(!raft->in_ready);
    struct raft_peer *peer = raft_peer_find(raft, peer_id);
    if (raft->role == RAFT_LEADER && peer != NULL && peer->state == RAFT_REPLICATE)
        raft_peer_start_probe(peer, peer->match + 1);
}

/* ---- queries ---- */

enum raft_role raft_role(const struct raft *raft)
{
    return raft->role;
}

raft_node raft_leader(const struct raft *raft)
{
    return raft->leader;
}

struct raft_hard_state raft_hard_state(const struct raft *raft)
{
    return raft->hard;
}

raft_term raft_term_now(const struct raft *raft)
{
    return raft->hard.term;
}

raft_index raft_base_index(const struct raft *raft)
{
    return raft->log.base_index;
}

raft_term raft_base_term(const struct raft *raft)
{
    return raft->log.base_term;
}

raft_index raft_last_index(const struct raft *raft)
{
    return raft->log.last;
}

raft_index raft_commit_index(const struct raft *raft)
{
    return raft->commit;
}

raft_index raft_applied_index(const struct raft *raft)
{
    return raft->applied;
}

raft_index raft_stored_index(const struct raft *raft)
{
    return raft->log.stored;
}

raft_term raft_term_at(const struct raft *raft, raft_index index)
{
    return raft_log_term(&raft->log, index);
}

struct raft_counters raft_counters(const struct raft *raft)
{
    return raft->counters;
}

/* ---- invariants ---- */

/* Checks the state of a leader. Its vote for itself is durable, and the last entry of its log is of
 * its own term. */
static void check_leader(const struct raft *raft)
{
    ASSERT(raft->hard.vote == raft->config.id && raft->leader == raft->config.id);
    ASSERT(raft->hard_stored == raft->hard_generation);
    ASSERT(raft->leadership.noop > 0 && raft->leadership.noop <= raft->log.last);
    ASSERT(raft_log_last_term(&raft->log) == raft->hard.term);
    ASSERT(raft->rounds.confirmed <= raft->rounds.newest);
    for (uint32_t i = 0; i < raft->membership.members.count; i++) {
        const struct raft_peer *peer = &raft->peers[i];
        ASSERT(peer->match <= raft->log.last && peer->next <= raft->log.last + 1);
        ASSERT(peer->next > peer->match && peer->round_acked <= raft->rounds.newest);
        ASSERT(peer->window_count <= raft->config.inflight_max);
    }
}

/* Checks the invariants that hold between any two calls. The simulator calls this function after
 * every event. */
void raft_check(const struct raft *raft)
{
    raft_log_check(&raft->log);
    raft_members_check(raft);
    ASSERT(raft->commit >= raft->log.base_index && raft->commit <= raft->log.last);
    ASSERT(raft->applied <= raft->commit);
    ASSERT(raft->applied >= raft->log.base_index || raft->rows_lost);
    ASSERT(raft_log_last_term(&raft->log) <= raft->hard.term);
    ASSERT(raft->hard_stored <= raft->hard_submitted);
    ASSERT(raft->hard_submitted <= raft->hard_generation);
    ASSERT(raft->has_contact ? raft->contact_us <= raft->now_us : true);
    if (raft->role == RAFT_FOLLOWER) {
        ASSERT(raft->follower.matched <= (raft->follower.has_diverged ? 0 : raft->log.last));
        ASSERT(raft->follower.acked <= raft->follower.matched);
    }
    if (raft->role == RAFT_LEADER)
        check_leader(raft);
    else
        ASSERT(raft->leadership.noop == 0);
    if (raft->role == RAFT_CANDIDATE)
        ASSERT(raft->hard.vote == raft->config.id);
}

/* Members with a volatile log, after a restart (raft/EPOCHS.md). Such a member has its term and its
 * vote, but not the entries that it has acknowledged. Until a snapshot has refilled it, it counts
 * as diverged, grants no vote, and confirms no leader.
 *
 * Without a leader, it sends *polls* instead of pre-votes. A voter agrees to a poll if it has no
 * leader either. The answers show whether the voters with memory can still form a quorum. */
#include "base/util/assert.h"
#include "base/util/mutants.h"
#include "base/util/prng.h"
#include "raft/core/internal.h"

bool raft_has_lost_memory(const struct raft *raft)
{
    return raft->memory.is_lost;
}

/* ---- the refill ---- */

/* The leader may still count acknowledgements from before the restart, but only for entries that it
 * had when it sent this heartbeat. */
void raft_note_refill_index(struct raft *raft, const struct raft_heartbeat *heartbeat)
{
    if (raft->memory.is_lost && raft->memory.refill_term != raft->hard.term) {
        raft->memory.refill_term = raft->hard.term;
        raft->memory.refill_index =
            NODE_MUTANT(cache_refills_from_old_snapshots) ? 1 : heartbeat->last_index;
    }
}

raft_index raft_diverged_last(const struct raft *raft)
{
    if (!raft->memory.is_lost)
        return raft->log.last;
    if (raft->memory.refill_term != raft->hard.term)
        return UINT64_MAX;
    return raft->memory.refill_index > raft->log.last ? raft->memory.refill_index : raft->log.last;
}

/* ---- polls ---- */

static uint64_t hash_voter(raft_node id)
{
    struct prng mixer = prng_init(id);
    return prng_next(&mixer);
}

uint64_t raft_voters_hash(const struct raft *raft)
{
    const struct raft_members *members = &raft->membership.members;
    uint64_t hash = 0;
    for (uint32_t i = 0; i < members->count; i++)
        hash ^= members->at[i].is_voter ? hash_voter(members->at[i].id) : 0;
    return hash;
}

/* An outdated member list would make a minority look like a quorum. Two journals are compared as in
 * an election. A log and a journal cannot be compared, so there the voters must be equal. */
bool raft_agrees_to_poll(const struct raft *raft, const struct raft_vote *poll)
{
    return !raft->memory.is_lost ||
           raft_log_is_up_to_date(&raft->log, poll->last_index, poll->last_term);
}

static uint64_t has_confirmed_voters(const struct raft *raft, const struct raft_peer *peer)
{
    (void)raft;
    return peer->has_granted && (peer->has_lost_memory || peer->voters_difference == 0);
}

static uint64_t has_agreed(const struct raft *raft, const struct raft_peer *peer)
{
    (void)raft;
    return peer->has_granted;
}

/* A peer with one voter more or less may be in the middle of a change. It then needs another
 * quorum, which may include this node. Only a leader could end that change. */
static uint64_t can_elect_leader(const struct raft *raft, const struct raft_peer *peer)
{
    for (uint32_t i = 0; i < raft->membership.members.count; i++) {
        if (peer->voters_difference == hash_voter(raft->membership.members.at[i].id))
            return false;
    }
    return peer->has_granted && !peer->has_lost_memory;
}

static uint64_t may_have_memory(const struct raft *raft, const struct raft_peer *peer)
{
    (void)raft;
    return peer->has_granted ? !peer->has_lost_memory : !NODE_MUTANT(cache_gives_up_silent_nodes);
}

/* A voter that agrees has run for election_min_us (raft_leader_may_have_lease). So within this time
 * after the poll began, all answers describe the same moment. Later ones could come from members
 * that have restarted one after the other. */
void raft_count_poll(struct raft *raft)
{
    ASSERT(raft->memory.is_lost && raft->role == RAFT_PRE_CANDIDATE);
    raft->memory.is_quorum_lost |= raft->now_us - raft->memory.poll_us < raft->lease_us &&
                                   raft_find_quorum_value(raft, has_confirmed_voters, true) &&
                                   !raft_find_quorum_value(raft, may_have_memory, false);
}

void raft_begin_poll(struct raft *raft)
{
    ASSERT(raft->memory.is_lost);
    bool is_stuck = raft->role == RAFT_PRE_CANDIDATE &&
                    raft_find_quorum_value(raft, has_agreed, true) &&
                    !raft_find_quorum_value(raft, can_elect_leader, false);
    if (!is_stuck)
        raft->memory.waiting_since_us = raft->now_us;
    raft->memory.poll_us = raft->now_us;
}

bool raft_needs_new_epoch(const struct raft *raft, uint64_t wait_us)
{
    const struct raft_memory *memory = &raft->memory;
    return memory->is_lost && raft->role == RAFT_PRE_CANDIDATE &&
           (memory->is_quorum_lost ||
            (wait_us != 0 && memory->poll_us - memory->waiting_since_us >= wait_us));
}

void raft_enter_new_epoch(struct raft *raft)
{
    ASSERT(!raft->in_ready && raft->memory.is_lost && raft->leader == 0);
    raft->memory = (struct raft_memory){0};
    raft->follower.has_diverged = false;
    raft_become_follower(raft, raft->hard.term, 0);
    if (raft_is_lone_voter(raft))
        raft->election_deadline_us = raft->now_us;
}

/* The leader's state for each peer: which entries the peer has stored, and how many appends may be
 * sent before it answers.
 *
 *              accepted                       next entry is compacted
 *     PROBE ------------> REPLICATE      PROBE, REPLICATE ----------------> SNAPSHOT
 *           <------------                       <--------------------------
 *        refused, stalled, link closed            snapshot installed
 *
 * `match` is the last entry that the peer has stored and that equals the leader's; `next` is the
 * next entry to send. In PROBE, the leader sends one append at a time to find the last entry that
 * both logs have in common. In REPLICATE, it sends further appends without waiting for the answers.
 * The window contains the last index of each unanswered append. */
#include "base/util/mem.h"
#include "raft/core/internal.h"

struct raft_peer *raft_peer_find(struct raft *raft, raft_node id)
{
    for (uint32_t i = 0; i < raft->membership.members.count; i++)
        if (raft->peers[i].id == id)
            return &raft->peers[i];
    return NULL;
}

static void clear_window(struct raft_peer *peer)
{
    peer->window_start = peer->window_count = 0;
}

/* Starts to search the last entry that both logs have in common, with an append of the entry
 * `next`. The window is cleared, because the unanswered appends may be lost or will be refused. */
void raft_peer_start_probe(struct raft_peer *peer, raft_index next)
{
    ASSERT(next > peer->match);
    peer->state = RAFT_PROBE;
    peer->next = next;
    peer->is_waiting = false;
    peer->stalls = 0;
    clear_window(peer);
}

/* Starts to send entries without waiting for answers. The two logs are known to match up to
 * peer->match. */
void raft_peer_start_replication(struct raft_peer *peer)
{
    ASSERT(peer->state != RAFT_REPLICATE);
    peer->state = RAFT_REPLICATE;
    peer->next = peer->match + 1;
    peer->is_waiting = false;
    peer->stalls = 0;
    clear_window(peer);
}

/* Marks that the peer needs a snapshot. raft_ready lists the peer in `installs`, and no appends are
 * sent until the snapshot is installed. */
void raft_peer_wait_for_snapshot(struct raft_peer *peer)
{
    ASSERT(peer->state != RAFT_SNAPSHOT);
    peer->state = RAFT_SNAPSHOT;
    peer->install_wanted = true;
    clear_window(peer);
}

bool raft_window_is_full(const struct raft *raft, const struct raft_peer *peer)
{
    ASSERT(peer->window_count <= raft->config.inflight_max);
    return peer->window_count == raft->config.inflight_max;
}

void raft_window_push(const struct raft *raft, struct raft_peer *peer, raft_index last)
{
    ASSERT(!raft_window_is_full(raft, peer));
    uint32_t at = (peer->window_start + peer->window_count) % raft->config.inflight_max;
    peer->window[at] = last;
    peer->window_count++;
}

void raft_window_pop_newest(struct raft_peer *peer)
{
    ASSERT(peer->window_count > 0);
    peer->window_count--;
}

/* Removes the acknowledged appends from the window: those whose last entry is not after `index`. */
void raft_window_remove_acknowledged(const struct raft *raft, struct raft_peer *peer,
                                     raft_index index)
{
    while (peer->window_count > 0 && peer->window[peer->window_start] <= index) {
        peer->window_start = (peer->window_start + 1) % raft->config.inflight_max;
        peer->window_count--;
    }
}

void raft_peer_begin_catch_up(const struct raft *raft, struct raft_peer *peer)
{
    ASSERT(peer->match <= raft->log.last);
    if (peer->is_catching_up)
        return;
    peer->is_catching_up = true;
    peer->catch_up_target = raft->log.last;
    peer->catch_up_since_us = raft->now_us;
}

/* Resets what the leader knows about a peer. Earlier knowledge is not valid any more, because the
 * peer may have truncated or lost its log since then. */
static void reset_peer(struct raft *raft, struct raft_peer *peer)
{
    raft_node id = peer->id;
    bool is_voter = peer->is_voter;
    raft_index *window = peer->window;
    *peer = (struct raft_peer){.id = id, .is_voter = is_voter, .window = window};
    peer->contact_us = raft->now_us; /* a new leader has one election timeout to reach its quorum */
    raft_peer_start_probe(peer, raft->log.last + 1);
    raft_peer_begin_catch_up(raft, peer);
}

/* Resets the state of all peers for a new leader: `next` is after the last entry of the leader, and
 * `match` is 0 (thesis 3.5). REQUIRES: the no-op of the leader is not in the log yet, so that the
 * first append contains it. */
void raft_reset_peers(struct raft *raft)
{
    ASSERT(raft->role == RAFT_LEADER);
    for (uint32_t i = 0; i < raft->membership.members.count; i++)
        reset_peer(raft, &raft->peers[i]);
}

void raft_free_peers(struct raft *raft)
{
    for (uint32_t i = 0; i < raft->peer_count; i++)
        mem_free(raft->peers[i].window);
    mem_free(raft->peers);
}

/* Rebuilds `peers` in the order of the newest configuration. Members that remain keep their state,
 * so a change of members does not interrupt replication. */
void raft_update_peers(struct raft *raft)
{
    const struct raft_members *members = &raft->membership.members;
    struct raft_peer *peers =
        members->count == 0 ? NULL : mem_zero(members->count * sizeof(*peers));
    for (uint32_t i = 0; i < members->count; i++) {
        struct raft_peer *peer = &peers[i];
        for (uint32_t j = 0; j < raft->peer_count; j++) {
            if (raft->peers[j].id == members->at[i].id) {
                *peer = raft->peers[j];
                raft->peers[j].window = NULL;
            }
        }
        peer->is_voter = members->at[i].is_voter;
        if (peer->id != 0)
            continue;
        peer->id = members->at[i].id;
        peer->window = mem_alloc(raft->config.inflight_max * sizeof(*peer->window));
        reset_peer(raft, peer);
    }
    raft_free_peers(raft);
    raft->peers = peers;
    raft->peer_count = members->count;
}

/* Ends the catch-up round of a peer if the peer has stored everything that the log contained when
 * the round began. If entries are still missing, the next round begins. When a round takes no
 * longer than an election timeout, the learner would not delay commits as a voter (thesis
 * 4.2.1). */
static void update_catch_up_round(const struct raft *raft, struct raft_peer *peer)
{
    ASSERT(peer->match <= raft->log.last);
    if (!peer->is_catching_up || peer->match < peer->catch_up_target)
        return;
    uint64_t took_us = raft->now_us - peer->catch_up_since_us;
    bool has_all = peer->match == raft->log.last; /* no entry is missing */
    peer->last_round_was_short = has_all || took_us <= raft->config.election_min_us;
    peer->is_catching_up = false;
    if (!has_all)
        raft_peer_begin_catch_up(raft, peer);
}

/* Records that the peer has stored the leader's log up to `index`. Returns whether peer->match has
 * increased. */
bool raft_peer_note_match(struct raft *raft, struct raft_peer *peer, raft_index index)
{
    ASSERT(index <= raft->log.last);
    bool has_advanced = index > peer->match;
    if (has_advanced) {
        peer->match = index;
        peer->match_round = raft->rounds.newest;
        peer->stalls = 0;
    }
    if (peer->next <= peer->match)
        peer->next = peer->match + 1;
    raft_window_remove_acknowledged(raft, peer, index);
    update_catch_up_round(raft, peer);
    return has_advanced;
}

/* Call when the peer has lost entries that it had acknowledged. From now on, the peer counts for no
 * commit until it acknowledges entries again, after it has received the next heartbeat. The commit
 * index does not change: the leader has the committed entries, and sends them again. */
void raft_peer_forget_acknowledgements(struct raft *raft, struct raft_peer *peer)
{
    ASSERT(raft->role == RAFT_LEADER && peer->match > 0);
    if (peer->lost_match < peer->match)
        peer->lost_match = peer->match;
    peer->match = peer->received = 0;
    peer->ack_round_min = raft->rounds.newest + 1;
    peer->loss_report_due = raft->rounds.is_wanted = true;
    peer->timeout_now_due = peer->last_round_was_short = false;
    raft_peer_begin_catch_up(raft, peer);
}

/* Returns whether a learner may become a voter: its last catch-up round was short, it has answered
 * recently, and the current round has not taken longer than an election timeout. */
bool raft_peer_is_caught_up(const struct raft *raft, const struct raft_peer *peer)
{
    ASSERT(peer->contact_us <= raft->now_us);
    uint64_t span = raft->config.election_min_us;
    if (!peer->last_round_was_short || raft->now_us - peer->contact_us > span)
        return false;
    return !peer->is_catching_up || raft->now_us - peer->catch_up_since_us <= span;
}

/* The snapshot must contain the no-op of this leader. So a leader replaces the history of a member
 * only after a quorum has accepted its own. */
raft_index raft_peer_repair_index(const struct raft *raft, const struct raft_peer *peer)
{
    if (peer->diverged_last == 0)
        return 0;
    return peer->diverged_last < raft->leadership.noop ? raft->leadership.noop
                                                       : peer->diverged_last + 1;
}

/* `sorted` has the values of the voters in descending order. Insertion sort is fast enough,
 * because a group with many writes has few voters. */
uint64_t raft_find_quorum_value(const struct raft *raft, raft_peer_value_fn *value, uint64_t own)
{
    ASSERT(raft->membership.members.count <= RAFT_MEMBERS_MAX);
    uint64_t sorted[RAFT_MEMBERS_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < raft->membership.members.count; i++) {
        const struct raft_peer *peer = &raft->peers[i];
        if (!peer->is_voter)
            continue;
        uint64_t reached = peer->id == raft->config.id ? own : value(raft, peer);
        uint32_t at = count++;
        for (; at > 0 && sorted[at - 1] < reached; at--)
            sorted[at] = sorted[at - 1];
        sorted[at] = reached;
    }
    ASSERT(count > 0); /* raft_members_are_valid: every configuration has a voter */
    if (RAFT_MUTANT(raft, quorum_is_half))
        return sorted[(count - 1) / 2];
    return sorted[count / 2]; /* count / 2 + 1 voters, a majority, have at least this value */
}

size_t raft_peers(const struct raft *raft, struct raft_peer_status *out)
{
    size_t count = 0;
    if (raft->role != RAFT_LEADER)
        return 0;
    for (uint32_t i = 0; i < raft->membership.members.count; i++) {
        const struct raft_peer *peer = &raft->peers[i];
        if (peer->id == raft->config.id)
            continue;
        out[count++] = (struct raft_peer_status){
            .id = peer->id,
            .is_voter = peer->is_voter,
            .is_installing = peer->is_installing,
            .has_lost_rows = peer->rows_lost,
            .has_confirmed_rows = !peer->rows_lost && !peer->install_wanted &&
                                  !peer->is_installing && peer->match >= raft->membership.index,
            .has_lost_entries = peer->match < peer->lost_match,
            .repair_index = raft_peer_repair_index(raft, peer),
            .health_level = peer->health_level,
            .behind_us = peer->is_catching_up ? raft->now_us - peer->catch_up_since_us : 0,
            .is_caught_up = raft_peer_is_caught_up(raft, peer),
            .state = peer->state,
            .match = peer->match,
            .next = peer->next,
            .contact_us = peer->contact_us,
        };
    }
    return count;
}

/* Lets the next raft_ready send TIMEOUT_NOW to the target of a transfer, if its log is complete. */
void raft_continue_transfer(struct raft *raft, struct raft_peer *peer)
{
    ASSERT(raft->role == RAFT_LEADER);
    if (raft->leadership.transfer_to == peer->id)
        peer->timeout_now_due = true;
}

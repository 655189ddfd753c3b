/* The functions about the leadership of a shard: who is the leader, in which term, transfers, and
 * the confirmation of reads. */
#include "base/util/assert.h"
#include "raft/group/internal.h"
#include "raft/group/remote.h"

/* A learner without rows also receives the messages of Raft, which may be newer. */
static bool has_newer_announcement(const struct shard *shard)
{
    if (!shard_is_remote(shard))
        return false;
    uint64_t term = raft_term_now(shard->raft);
    return shard->announced->term > term ||
           (shard->announced->term == term && shard->announced->leader != 0);
}

uint64_t shard_leader(const struct shard *shard)
{
    return has_newer_announcement(shard) ? shard->announced->leader : raft_leader(shard->raft);
}

uint64_t shard_last_leader(const struct shard *shard)
{
    return has_newer_announcement(shard) ? shard->announced->last_leader : shard->last_leader;
}

uint64_t shard_term(const struct shard *shard)
{
    return has_newer_announcement(shard) ? shard->announced->term : raft_term_now(shard->raft);
}

/* Called about ten times per request, so its assertion is in shard_may_execute. */
uint64_t shard_lead_term(const struct shard *shard)
{
    return shard->lead_term;
}

bool shard_may_execute(const struct shard *shard)
{
    bool may_execute = raft_is_ready_leader(shard->raft);
    uint64_t term = raft_term_now(shard->raft);
    ASSERT(shard->lead_term <= term && (!may_execute || shard->lead_term == term));
    return may_execute;
}

void shard_set_electable(struct shard *shard, bool is_electable)
{
    shard->is_not_electable = !is_electable;
    raft_set_electable(shard->raft, is_electable);
}

void shard_set_election_timeout(struct shard *shard, uint64_t timeout_us)
{
    raft_set_election_timeout(shard->raft, timeout_us);
    shard_note_core_input(shard); /* The deadline may be earlier now. */
}

void shard_set_health_level(struct shard *shard, uint8_t health_level)
{
    raft_set_health_level(shard->raft, health_level);
}

/* ---- leadership transfers ---- */

enum raft_err shard_transfer_leadership(struct shard *shard, uint64_t boot_us, uint64_t to)
{
    ASSERT(to != 0 && to != shard->node_id);
    shard_request_turn(shard);
    return raft_transfer_leadership(shard->raft, boot_us, to);
}

/* True if leadership can be transferred to this member now. If the disk of this node has stalled,
 * the member must have stored entries that this node has not: only this shows that the member's own
 * disk works. */
static bool can_become_leader(const struct shard *shard, const struct raft_peer_status *peer)
{
    bool can_store = !shard->is_not_electable || peer->match > raft_stored_index(shard->raft);
    return peer->is_voter && peer->is_caught_up && !peer->has_lost_rows && can_store;
}

static bool is_better_successor(const struct raft_peer_status *a, const struct raft_peer_status *b)
{
    return a->health_level != b->health_level ? a->health_level < b->health_level
                                              : a->contact_us > b->contact_us;
}

static uint64_t transfer_to_best_voter(struct shard *shard, uint64_t boot_us, uint64_t to,
                                       uint8_t health_level_max)
{
    struct raft_peer_status peers[RAFT_MEMBERS_MAX];
    const struct raft_peer_status *best = NULL;
    size_t count = raft_peers(shard->raft, peers);
    for (size_t i = 0; i < count; i++) {
        bool is_meant = (to == 0 || peers[i].id == to) && peers[i].health_level <= health_level_max;
        if (is_meant && can_become_leader(shard, &peers[i]) &&
            (best == NULL || is_better_successor(&peers[i], best)))
            best = &peers[i];
    }
    return best != NULL && shard_transfer_leadership(shard, boot_us, best->id) == RAFT_OK ? best->id
                                                                                          : 0;
}

uint64_t shard_transfer_leadership_now(struct shard *shard, uint64_t boot_us, uint64_t to)
{
    return transfer_to_best_voter(shard, boot_us, to, RAFT_HEALTH_LEVEL_MAX);
}

uint64_t shard_transfer_leadership_to_healthier(struct shard *shard, uint64_t boot_us,
                                                uint8_t health_level)
{
    ASSERT(health_level > 0);
    return transfer_to_best_voter(shard, boot_us, 0, health_level - 1);
}

bool shard_is_transferring(const struct shard *shard)
{
    return raft_is_transferring(shard->raft) || shard_has_proposed_split(shard);
}

void shard_resign(struct shard *shard)
{
    ASSERT(raft_role(shard->raft) == RAFT_LEADER);
    raft_resign(shard->raft);
    shard_request_turn(shard);
}

bool shard_commits_without_this_node(const struct shard *shard)
{
    ASSERT(raft_role(shard->raft) == RAFT_LEADER);
    return raft_commit_index(shard->raft) > raft_stored_index(shard->raft);
}

/* ---- reads (L9) ---- */

struct raft_read shard_confirm_read(struct shard *shard, uint64_t boot_us, bool may_use_lease)
{
    struct raft_read read = raft_read(shard->raft, boot_us, may_use_lease);
    /* Only a round that is sent after this call can confirm the read. */
    ASSERT(read.verdict != RAFT_READ_WAIT || read.round > shard->reads_confirmed);
    if (read.verdict != RAFT_READ_NOW)
        shard_note_core_input(shard);
    return read;
}

void shard_announce_new_commit(struct shard *shard, uint64_t boot_us)
{
    if (shard->announced_commit == raft_commit_index(shard->raft))
        return;
    shard->announced_commit = raft_commit_index(shard->raft);
    struct raft_read unused = raft_read(shard->raft, boot_us, false);
    (void)unused;
    shard_note_core_input(shard);
}

uint64_t shard_confirmed_read_round(const struct shard *shard)
{
    return shard->reads_confirmed;
}

bool shard_has_lease(const struct shard *shard, uint64_t boot_us)
{
    return raft_has_lease(shard->raft, boot_us);
}

uint64_t shard_leadership_confirmed_us(const struct shard *shard, uint64_t boot_us)
{
    if (raft_role(shard->raft) != RAFT_LEADER)
        return 0;
    return raft_leadership_confirmed_us(shard->raft, boot_us);
}

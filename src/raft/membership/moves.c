/* The members of a shard in a cluster that places its shards. The leader of shard 0 decides which
 * member comes and goes (ops/placement/planner.h), and sends orders to the leader of the shard:
 *
 *   order to add --> learner --snapshot--> voter        order to remove --> no member
 *
 * An order is valid only for the member list from which it was derived. So a late order, or one of
 * a deposed leader of shard 0, is dropped, and no order has to be stored. */
#include "base/util/hash.h"
#include "base/util/mutants.h"
#include "raft/group/remote.h"
#include "raft/membership/internal.h"

void membership_set_placement(struct membership *membership,
                              const struct membership_placement *placement)
{
    membership->placement = *placement;
}

uint64_t membership_hash_members(struct bytes members)
{
    return hash_bytes(members, 0);
}

void membership_order_move(struct membership *membership, uint32_t shard,
                           struct membership_move move)
{
    ASSERT(shard > 0 && shard < membership->options.replicas->shard_count);
    membership->upkeep[shard].move = move;
    membership_propose_soon(membership);
}

bool membership_is_being_replaced(const struct membership *membership, const struct member *member)
{
    return membership->options.peers != NULL && rejoin_find_successor(membership, member) != NULL;
}

/* A learner without rows stores entries, so the Raft core counts it as caught up. */
static bool promote_learner(struct membership *membership, uint32_t id)
{
    const struct shard *shard = replicas_get(membership->options.replicas, id);
    struct raft_peer_status peers[RAFT_MEMBERS_MAX];
    size_t count = shard_peers(shard, peers);
    for (size_t i = 0; i < count; i++) {
        membership->awaits_learner |= !peers[i].is_voter;
        if (peers[i].is_voter ||
            !(peers[i].has_confirmed_rows || NODE_MUTANT(moves_promote_without_rows)))
            continue;
        struct member member = *members_find(shard_members(shard), peers[i].id);
        if (membership_propose_change(membership, id, RAFT_PROMOTE, &member))
            return true;
    }
    return false;
}

static void add_learner(struct membership *membership, uint32_t id, uint64_t node)
{
    const struct member *known = members_find(membership_first_shard_members(membership), node);
    if (known == NULL)
        return;
    struct member member = *known;
    member.is_voter = false;
    membership->awaits_learner |=
        membership_propose_change(membership, id, RAFT_ADD_LEARNER, &member);
}

/* The next leader gets the order again. */
static void remove_member(struct membership *membership, uint32_t id, uint64_t node)
{
    struct shard *shard = replicas_get(membership->options.replicas, id);
    const struct member *known = members_find(shard_members(shard), node);
    if (known == NULL)
        return;
    struct member member = *known;
    (void)membership_remove_or_demote(membership, id, &(struct plan_change){RAFT_REMOVE, member});
}

void moves_step(struct membership *membership, uint32_t id)
{
    const struct shard *shard = replicas_get(membership->options.replicas, id);
    struct membership_move move = membership->upkeep[id].move;
    membership->upkeep[id].move = (struct membership_move){0};
    membership->awaits_learner |= !shard_members_are_committed(shard);
    if (!shard_members_are_committed(shard))
        return;
    bool is_current =
        move.node != 0 &&
        (move.members_hash == membership_hash_members(shard_applied_position(shard).members) ||
         NODE_MUTANT(moves_follow_old_orders));
    if (!is_current)
        (void)promote_learner(membership, id);
    else if (move.is_addition)
        add_learner(membership, id, move.node);
    else
        remove_member(membership, id, move.node);
}

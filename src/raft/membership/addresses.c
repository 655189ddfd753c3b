/* Keeps the addresses in the log up to date. A node whose address is configured announces it in
 * each handshake (raft/peers/claims.c). The leader of shard 0 writes it into the log, and the
 * leaders of the other shards copy it from there. */
#include "raft/membership/internal.h"

struct member addresses_own_record(const struct membership *membership)
{
    const struct members *members = membership_first_shard_members(membership);
    const struct member *logged = members_find(members, membership->self.node);
    if (membership->options.has_stated_address || members->count == 1 || logged == NULL ||
        logged->host[0] == 0)
        return membership->self;
    return member_with_address(&membership->self, logged);
}

/* Sets *moved to the member with its present address. Returns false if the log has this address. A
 * single node writes its address only when it adds a member. */
static bool has_moved(const struct membership *membership, uint32_t shard,
                      const struct member *member, struct member *moved)
{
    if (member->node == membership->self.node) {
        *moved = addresses_own_record(membership);
        return shard_members(replicas_get(membership->options.replicas, shard))->count > 1 &&
               !member_has_same_address(moved, member);
    }
    const struct peers_claim *claim = peers_own_claim(membership->options.peers, member->node);
    if (shard != 0 || claim == NULL || claim->member.store_id != member->store_id ||
        claim->member.host[0] == 0 || member_has_same_address(&claim->member, member))
        return false;
    *moved = member_with_address(member, &claim->member);
    /* Without a link, the claim may be older than the address in the log. */
    return membership_can_reach(membership, membership->now_us, member->node);
}

void addresses_step(struct membership *membership, uint32_t shard)
{
    const struct members *members =
        shard_members(replicas_get(membership->options.replicas, shard));
    for (uint32_t i = 0; i < members->count; i++) {
        struct member moved;
        if (has_moved(membership, shard, &members->at[i], &moved) &&
            membership_propose_change(membership, shard, RAFT_RESTATE, &moved))
            return;
    }
}

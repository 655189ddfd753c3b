/* Balances the leaders of the shards over the nodes. A node that leads at least two shards more
 * than another node transfers the leadership of one shard to that node, unless that node is
 * sick. */
#include "raft/membership/internal.h"
#include "raft/membership/plan.h"

enum { DECLINED_US = 60000000 }; /* a failed transfer is not repeated for this long */

/* Returns how many shards the node leads. Followers are notified of a new leader with some delay,
 * so the number may be out of date for a moment. */
uint32_t membership_count_led_shards(const struct membership *membership, uint64_t node)
{
    uint32_t leads = 0;
    REPLICAS_FOR_EACH(membership->options.replicas, id)
        leads += shard_leader(replicas_get(membership->options.replicas, id)) == node;
    return leads;
}

/* True if the node has reported a health problem to one of the shards that this node leads. */
static bool is_sick(const struct membership *membership, uint64_t node)
{
    REPLICAS_FOR_EACH(membership->options.replicas, id) {
        struct raft_peer_status peers[RAFT_MEMBERS_MAX];
        size_t count = shard_peers(replicas_get(membership->options.replicas, id), peers);
        for (size_t i = 0; i < count; i++) {
            if (peers[i].id == node && peers[i].health_level != 0)
                return true;
        }
    }
    return false;
}

/* Counts the shards that each voter of shard 0 leads. Learners cannot lead, so they are not
 * included. */
static size_t count_led_shards_per_voter(const struct membership *membership,
                                         struct plan_load loads[static MEMBERS_MAX])
{
    const struct members *members = membership_first_shard_members(membership);
    size_t count = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        uint64_t node = members->at[i].node;
        if (!members->at[i].is_voter || membership_must_leave(membership, node))
            continue;
        loads[count++] = (struct plan_load){
            .node = node,
            .leads = membership_count_led_shards(membership, node),
            .is_well = membership_can_reach(membership, membership->now_us, node) &&
                       !is_sick(membership, node),
        };
    }
    return count;
}

/* True if a transfer of this shard to the node `to` was tried within the last minute, but this node
 * is still the leader, or is the leader again. So the other node cannot lead at the moment, and
 * each further attempt would only interrupt the shard. */
static bool has_failed_recently(const struct membership *membership, uint32_t id, uint64_t to)
{
    ASSERT(id < membership->options.replicas->shard_count && to != 0);
    const struct upkeep *upkeep = &membership->upkeep[id];
    ASSERT(membership->now_us >= upkeep->balanced_us);
    uint64_t term = shard_lead_term(replicas_get(membership->options.replicas, id));
    return upkeep->balanced_to == to && term <= upkeep->balanced_term + 1 &&
           membership->now_us - upkeep->balanced_us < DECLINED_US;
}

void membership_set_balancing(struct membership *membership, bool is_on)
{
    membership->keeps_leaderships = !is_on;
}

/* Returns the voter of the shard that should take it over, or 0. */
static uint64_t find_target(const struct membership *membership, const struct shard *shard,
                            const struct plan_load *all, size_t all_count)
{
    struct plan_load loads[MEMBERS_MAX];
    size_t count = 0;
    for (size_t i = 0; i < all_count; i++) {
        const struct member *member = members_find(shard_members(shard), all[i].node);
        if (member != NULL && member->is_voter)
            loads[count++] = all[i];
    }
    return plan_transfer_target(loads, count, membership->options.identity->node_id);
}

/* Transfers at most one shard per call, because the counts are up to date only after the
 * transfer. */
void membership_balance_leaders(struct membership *membership)
{
    if (membership->keeps_leaderships)
        return;
    struct plan_load loads[MEMBERS_MAX];
    size_t count = count_led_shards_per_voter(membership, loads);
    for (uint32_t id = membership->options.replicas->shard_count; id-- > 0;) {
        struct shard *shard = replicas_get(membership->options.replicas, id);
        uint64_t term = shard_lead_term(shard);
        uint64_t to = term == 0 ? 0 : find_target(membership, shard, loads, count);
        if (to == 0 || has_failed_recently(membership, id, to) ||
            shard_transfer_leadership_now(shard, membership->now_us, to) == 0)
            continue;
        struct upkeep *upkeep = &membership->upkeep[id];
        upkeep->balanced_to = to;
        upkeep->balanced_term = term;
        upkeep->balanced_us = membership->now_us;
        log_write(membership->options.log, LOG_LEVEL_NOTICE,
                  "Shard %u: transferring leadership to node %llu, which leads fewer shards", id,
                  (unsigned long long)to);
        return;
    }
}

/* Proposes one change of members to a shard, and logs it. */
#include "raft/membership/internal.h"

typedef unsigned long long ull;

static void log_change(struct log *log, uint32_t id, enum raft_change_kind kind,
                       const struct member *member)
{
    ull node = member->node;
    switch (kind) {
    case RAFT_ADD_LEARNER:
        log_write(log, LOG_LEVEL_NOTICE, "Shard %u: adding node %llu as a learner", id, node);
        return;
    case RAFT_PROMOTE:
        log_write(log, LOG_LEVEL_NOTICE, "Shard %u: promoting node %llu to voter", id, node);
        return;
    case RAFT_DEMOTE:
        log_write(log, LOG_LEVEL_NOTICE, "Shard %u: demoting node %llu to learner", id, node);
        return;
    case RAFT_REMOVE:
        log_write(log, LOG_LEVEL_NOTICE, "Shard %u: removing node %llu", id, node);
        return;
    case RAFT_REPLACE:
        log_write(log, LOG_LEVEL_NOTICE,
                  "Shard %u: node %llu joins as a learner with the data directory %016llx", id,
                  node, (ull)member->store_id);
        return;
    case RAFT_RESTATE:
        log_write(log, LOG_LEVEL_NOTICE, "Shard %u: the address of node %llu is now %s:%u@%u", id,
                  node, member->host, member->port, member->peer_port);
        return;
    }
    UNREACHABLE();
}

/* If an open entry prevents the change, the next turn tries again. */
bool membership_propose_change(struct membership *membership, uint32_t id,
                               enum raft_change_kind kind, const struct member *member)
{
    const struct membership_options *options = &membership->options;
    struct shard *shard = replicas_get(options->replicas, id);
    ASSERT(member->node != 0 && membership->self.node == options->identity->node_id);
    ASSERT(shard_lead_term(shard) != 0); /* Only the leader can change the members. */
    if (options->has_open_entry(options->context, id)) {
        membership_propose_soon(membership);
        return false;
    }
    bool loses_voter = kind == RAFT_DEMOTE || (kind == RAFT_REMOVE && member->is_voter);
    if (loses_voter && !membership_has_quorum_without(membership, id, member->node))
        return false;
    /* A learner that has just ended still looks caught up, and the new quorum may need it. */
    if (kind == RAFT_PROMOTE && !membership_can_reach(membership, membership->now_us, member->node))
        return false;
    struct raft_change change = {.kind = kind, .node = member->node};
    struct member self = addresses_own_record(membership);
    if (shard_change_members(shard, membership->now_us, change, member, &self) != RAFT_OK)
        return false;
    log_change(options->log, id, kind, member);
    return true;
}

bool membership_remove_or_demote(struct membership *membership, uint32_t id,
                                 const struct plan_change *change)
{
    ASSERT(change->kind == RAFT_DEMOTE || change->kind == RAFT_REMOVE);
    if (change->member.node != membership->options.identity->node_id)
        return membership_propose_change(membership, id, change->kind, &change->member);
    uint64_t successor = shard_transfer_leadership_now(
        replicas_get(membership->options.replicas, id), membership->now_us, 0);
    if (successor != 0)
        log_write(membership->options.log, LOG_LEVEL_NOTICE,
                  "Shard %u: transferring leadership to node %llu because this node is being "
                  "removed",
                  id, (ull)successor);
    return successor != 0;
}

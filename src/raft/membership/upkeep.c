/* A leader regularly proposes changes of members. In shard 0, these are the changes that operators
 * have requested. In the other shards, they make the members equal to those of shard 0. */
#include "base/util/mem.h"
#include "base/util/stable_array.h"
#include "raft/membership/formation.h"
#include "raft/membership/internal.h"
#include "raft/membership/plan.h"

typedef unsigned long long ull;

enum {
    STEP_US = 200000,
    MOVE_STEP_US = 25000, /* The next move to a node waits for the promotion of this one. */
    BALANCE_US = 1000000,
    /* A member is removed from another shard only after it has been missing in shard 0 for this
     * long, because this node's copy of shard 0 may be out of date for a moment. */
    SURPLUS_US = 3000000,
    JOIN_MAX_US = 600000000, /* a request to add a node is dropped after this time */
    LEAVE_MAX_US = 60000000, /* a request to remove a node is dropped after this time */
};

/* ---- shard 0 ---- */

/* Proposes to add one of the joining nodes to shard 0 as a learner. Drops requests that are
 * complete or older than JOIN_MAX_US. */
static void add_joining_node(struct membership *membership)
{
    const struct members *members = membership_first_shard_members(membership);
    for (size_t i = membership->joining_count; i-- > 0;) {
        struct joining *joining = &membership->joining[i];
        uint64_t node = joining->member.node;
        ASSERT(membership->now_us >= joining->since_us);
        bool is_late = membership->now_us - joining->since_us > JOIN_MAX_US;
        if (is_late)
            log_write(
                membership->options.log, LOG_LEVEL_WARNING,
                "Membership: node %llu at %s:%u did not join within %d minutes. Check that it "
                "runs, then send RAFT ADD again",
                (ull)node, joining->member.host, joining->member.port, JOIN_MAX_US / 60000000);
        if (is_late || members_find(members, node) != NULL ||
            membership_exceeds_node_max(membership, node)) {
            membership_drop_add_request(membership, i);
            continue;
        }
        joining->member.is_voter = false;
        if (joining->is_formed && !membership->placement.delays_new_nodes &&
            membership_propose_change(membership, 0, RAFT_ADD_LEARNER, &joining->member))
            return;
    }
}

/* Promotes a learner to voter. The Raft core refuses learners that have not caught up, so this
 * function tries all learners until one is accepted. */
static void promote_learners(struct membership *membership)
{
    const struct members *members = membership_first_shard_members(membership);
    for (uint32_t i = 0; i < members->count; i++) {
        struct member member = members->at[i];
        if (!member.is_voter && !membership_is_leaving(membership, member.node) &&
            rejoin_find_successor(membership, &member) == NULL &&
            membership_propose_change(membership, 0, RAFT_PROMOTE, &member))
            return;
    }
}

static void drop_ended_remove_requests(struct membership *membership)
{
    const struct members *members = membership_first_shard_members(membership);
    for (size_t i = membership->leaving_count; i-- > 0;) {
        const struct leaving leaving = membership->leaving[i];
        ASSERT(membership->now_us >= leaving.since_us);
        const struct member *found = members_find(members, leaving.node);
        bool is_late = membership->now_us - leaving.since_us > LEAVE_MAX_US;
        if (is_late)
            log_write(membership->options.log, LOG_LEVEL_WARNING,
                      "Membership: node %llu could not be removed within %d s. Check that a "
                      "majority of the other nodes runs, then send RAFT REMOVE again",
                      (ull)leaving.node, LEAVE_MAX_US / 1000000);
        if (is_late || found == NULL)
            membership_drop_remove_request(membership, i);
    }
}

/* Removes a node in two steps: it is demoted to learner in all shards, and only then removed from
 * shard 0. A node that was removed from shard 0 immediately would not receive the new
 * configuration. It would then remain the leader of other shards, because only their leader can
 * change their members. */
static void remove_leaving_node(struct membership *membership)
{
    const struct members *members = membership_first_shard_members(membership);
    if (membership_must_leave(membership, membership->self.node))
        return; /* The nodes that should remain may not exist. */
    for (uint32_t i = members->count; i-- > 0;) {
        struct member member = members->at[i]; /* copied, because a change replaces the list */
        if (!membership_is_leaving(membership, member.node) ||
            (membership->placement.is_on &&
             membership_may_vote_in_other_shard(membership, member.node)))
            continue;
        if (member.is_voter && membership_propose_change(membership, 0, RAFT_DEMOTE, &member)) {
            /* The node may stop from now on, even if the node-max-file changes again. */
            membership_keep_remove_request(membership, member.node);
            return;
        }
        if (!member.is_voter && !membership_may_vote_in_other_shard(membership, member.node) &&
            membership_propose_change(membership, 0, RAFT_REMOVE, &member))
            return;
    }
}

/* ---- the other shards ---- */

/* Proposes to add or promote one member that shard 0 has and this shard lacks. Returns true if a
 * change was proposed. */
static bool add_missing_member(struct membership *membership, uint32_t id)
{
    struct plan_change changes[MEMBERS_MAX];
    size_t count =
        plan_find_additions(membership_first_shard_members(membership),
                            shard_members(replicas_get(membership->options.replicas, id)), changes);
    for (size_t i = 0; i < count; i++) {
        if (membership_propose_change(membership, id, changes[i].kind, &changes[i].member))
            return true;
    }
    return false;
}

/* Proposes to copy one store id or address from shard 0. Returns true if this was proposed. */
static bool update_member(struct membership *membership, uint32_t id)
{
    struct plan_change change;
    return plan_find_update(membership_first_shard_members(membership),
                            shard_members(replicas_get(membership->options.replicas, id)),
                            membership->self.node, &change) &&
           membership_propose_change(membership, id, change.kind, &change.member);
}

/* Removes or demotes a member that shard 0 does not have or has only as a learner. Waits SURPLUS_US
 * first: if shard 0 has the member by then, only this node's copy of shard 0 was out of date. */
static void remove_surplus_member(struct membership *membership, uint32_t id)
{
    struct upkeep *upkeep = &membership->upkeep[id];
    struct plan_change change;
    if (!plan_find_removal(membership_first_shard_members(membership),
                           shard_members(replicas_get(membership->options.replicas, id)),
                           &change)) {
        upkeep->surplus_since_us = 0;
        return;
    }
    if (upkeep->surplus_since_us == 0)
        upkeep->surplus_since_us = membership->now_us;
    ASSERT(membership->now_us >= upkeep->surplus_since_us);
    bool is_certain = membership_exceeds_node_max(membership, change.member.node) ||
                      membership->now_us - upkeep->surplus_since_us > SURPLUS_US;
    if (is_certain && membership_remove_or_demote(membership, id, &change))
        upkeep->surplus_since_us = 0;
}

/* Makes the members of a shard equal to those of shard 0. Does nothing while the member list of
 * shard 0 may be out of date or empty, because all members of the shard would be removed. */
static void match_members_to_first_shard(struct membership *membership, uint32_t id)
{
    ASSERT(id > 0 && id < membership->options.replicas->shard_count);
    if (shard_members_are_committed(replicas_get(membership->options.replicas, 0)) &&
        !update_member(membership, id) && !add_missing_member(membership, id))
        remove_surplus_member(membership, id);
}

/* ---- each turn ---- */

/* Drops the requests of operators when another node leads shard 0. Otherwise this node might
 * execute them much later, or connect to a node that the new leader has removed. */
static void drop_stale_requests(struct membership *membership)
{
    uint64_t leader = shard_leader(replicas_get(membership->options.replicas, 0));
    if (leader != 0 && leader != membership->options.identity->node_id)
        membership->joining_count = membership->leaving_count = 0;
}

/* Proposes at most one change for each shard, because a configuration may change only after the
 * last change is committed. */
static void propose_changes(struct membership *membership)
{
    ASSERT(membership->self.node != 0);
    const struct membership_options *options = &membership->options;
    drop_stale_requests(membership);
    REPLICAS_FOR_EACH(options->replicas, id) {
        if (!shard_may_execute(replicas_get(options->replicas, id)))
            continue;
        if (id > 0 && membership->placement.is_on) {
            if (!update_member(membership, id))
                moves_step(membership, id);
        } else if (id > 0) {
            match_members_to_first_shard(membership, id);
        } else if (!scaling_hand_over_if_leaving(membership)) {
            drop_ended_remove_requests(membership);
            remove_leaving_node(membership);
            scaling_admit_new_nodes(membership);
            add_joining_node(membership);
            rejoin_step(membership);
            promote_learners(membership);
        }
        if (shard_may_execute(replicas_get(options->replicas, id)))
            addresses_step(membership, id);
    }
    if (options->replicas->shard_count > 1 &&
        membership->now_us - membership->balanced_us >= BALANCE_US) {
        membership->balanced_us = membership->now_us;
        membership_balance_leaders(membership);
    }
}

void membership_step(struct membership *membership, uint64_t boot_us)
{
    ASSERT(membership->options.peers != NULL);
    ASSERT(boot_us >= membership->now_us);
    membership->now_us = boot_us;
    scaling_note_own_membership(membership);
    if (boot_us - membership->stepped_us >= (membership->awaits_learner ? MOVE_STEP_US : STEP_US)) {
        membership->awaits_learner = false;
        membership->stepped_us = boot_us;
        scaling_update_own_state(membership);
        rejoin_report_missing_log(membership);
        propose_changes(membership);
    }
    reports_send(membership);
}

/* ---- other nodes ---- */

void membership_handle_link_up(struct membership *membership, const struct peers_input *input)
{
    const struct membership_options *options = &membership->options;
    if (input->link.channel != PEERS_FORWARD)
        return;
    for (size_t i = 0; i < membership->joining_count; i++) {
        struct joining *joining = &membership->joining[i];
        if (joining->member.node != input->node)
            continue;
        joining->member.store_id = input->link.store_id;
        joining->is_formed = input->link.cluster_id == options->identity->cluster_id;
    }
    /* A node without a member list has only the id of the cluster, whose data may be lost. */
    const struct members *members = membership_first_shard_members(membership);
    if (input->link.cluster_id == 0 && members->count > 0)
        formation_send_invitation(options->peers, options->log, options->identity, members,
                                  input->node, input->link.store_id);
}

static void receive_invitation_answer(void *ctx, const struct rpc_message *answer)
{
    struct membership *membership = ctx;
    struct bytes text = answer->payload;
    for (size_t i = 0; text.size == 0 && i < membership->joining_count; i++) {
        if (membership->joining[i].member.node == answer->node)
            membership->joining[i].is_formed = true;
    }
    if (text.size > 0)
        log_write_limited(membership->options.log, membership->now_us, LOG_LEVEL_WARNING,
                          "Membership: node %llu refused to join this cluster: %.*s",
                          (ull)answer->node, (int)(text.size < 200 ? text.size : 200),
                          (const char *)text.data);
}

static enum rpc_outcome answer_invitation(void *ctx, const struct rpc_message *request,
                                          struct buf *answer)
{
    const struct membership *membership = ctx;
    if (!formation_is_repeated(request->payload, membership->options.identity))
        buf_append_string(answer, "already belongs to a cluster");
    return RPC_ANSWERED;
}

static void register_invitations(struct membership *membership)
{
    static const struct rpc_handler handler = {.name = "Membership",
                                               .on_request = answer_invitation,
                                               .on_answer = receive_invitation_answer};
    rpc_register(peers_rpc(membership->options.peers), RPC_FORM, &handler, membership);
}

/* ---- start and end ---- */

struct membership *membership_new(const struct membership_options *options)
{
    struct membership *membership = mem_zero(sizeof(*membership));
    membership->options = *options;
    membership->upkeep = stable_array_new(SHARD_SET_MAX, sizeof(*membership->upkeep));
    register_invitations(membership);
    reports_register(membership);
    rejoin_compare_with_list(membership);
    return membership;
}

void membership_free(struct membership *membership)
{
    if (membership == NULL)
        return;
    stable_array_free(membership->upkeep);
    mem_free(membership);
}

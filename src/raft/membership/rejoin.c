/* Gives a node with a new data directory the place of a member, without an operator. REJOIN.md
 * argues why this is safe.
 *
 *   voter (3, old) --demote--> learner (3, old) --replace--> learner (3, new) --promote--> voter
 *
 * The leader of shard 0 derives each step from the log, and from the handshakes that the new node
 * repeats. So another leader continues at any point.
 *
 * A single node grows in the same way. It adds each node of the directive `cluster` as a learner
 * with a store id that no directory has, and the real node then replaces this placeholder. */
#include "raft/membership/internal.h"

typedef unsigned long long ull;

#define PLACEHOLDER_STORE_ID UINT64_MAX

enum {
    /* A member is replaced only if it is silent for this long while another node applies. So a node
     * that was started with a wrong number does not displace a member that runs. */
    SILENT_US = 1000000,
    CLAIM_US = 3000000, /* a rejoining node repeats its handshake about once per second */
    WITHOUT_LOG_US = 5000000,
};

/* ---- replacing a member ---- */

static bool is_silent_during(const struct membership *membership, const struct peers_claim *claim)
{
    struct peers_status status;
    if (!peers_status(membership->options.peers, claim->member.node, &status))
        return false;
    uint64_t since_us = status.contact_us > claim->first_us ? status.contact_us : claim->first_us;
    return since_us + SILENT_US <= membership->now_us;
}

const struct member *rejoin_find_successor(const struct membership *membership,
                                           const struct member *member)
{
    const struct peers_claim *claim = peers_rejoining_node(membership->options.peers, member->node);
    if (claim == NULL || claim->member.store_id == member->store_id ||
        claim->last_us + CLAIM_US < membership->now_us ||
        membership_is_leaving(membership, member->node))
        return NULL;
    bool is_vacant =
        member->store_id == PLACEHOLDER_STORE_ID || is_silent_during(membership, claim);
    return is_vacant ? &claim->member : NULL;
}

/* Proposes the next step for one member. Returns true if there was one. */
static bool replace_member(struct membership *membership, struct member member)
{
    const struct member *successor = rejoin_find_successor(membership, &member);
    if (successor == NULL)
        return false;
    if (member.is_voter) {
        if (!membership_propose_change(membership, 0, RAFT_DEMOTE, &member))
            return false;
        log_write(
            membership->options.log, LOG_LEVEL_WARNING,
            "Membership: node %llu runs with another data directory. It rejoins as a learner, "
            "and votes again when it has received the data",
            (ull)member.node);
        return true;
    }
    if (successor->host[0] != 0)
        member = member_with_address(&member, successor);
    member.store_id = successor->store_id;
    return !membership_may_vote_in_other_shard(membership, member.node) &&
           membership_propose_change(membership, 0, RAFT_REPLACE, &member);
}

/* ---- growing ---- */

/* Returns a node of `listed` that is not in `members`, or NULL. */
static const struct member *find_missing(const struct members *listed,
                                         const struct members *members)
{
    for (uint32_t i = 0; i < listed->count; i++) {
        if (members_find(members, listed->at[i].node) == NULL)
            return &listed->at[i];
    }
    return NULL;
}

/* Proposes the next placeholder. All of them are in the log before the first one is replaced, so
 * that a restart in between finds a node that is still alone, and continues. */
static void grow(struct membership *membership)
{
    const struct members *members = membership_first_shard_members(membership);
    const struct member *missing = find_missing(&membership->options.listed, members);
    membership->is_growing = missing != NULL && members->count < MEMBERS_MAX &&
                             !membership_exceeds_node_max(membership, missing->node);
    if (!membership->is_growing)
        return;
    struct member placeholder = *missing;
    placeholder.store_id = PLACEHOLDER_STORE_ID;
    (void)membership_propose_change(membership, 0, RAFT_ADD_LEARNER, &placeholder);
}

/* True if this node has begun as a single node, and all other members are placeholders. */
static bool is_alone(const struct membership *membership)
{
    const struct identity *identity = membership->options.identity;
    const struct members *members = membership_first_shard_members(membership);
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->at[i].node != identity->node_id &&
            members->at[i].store_id != PLACEHOLDER_STORE_ID)
            return false;
    }
    return identity->members.count == 1;
}

static void log_differences(const struct membership *membership)
{
    const struct membership_options *options = &membership->options;
    const struct members *members = membership_first_shard_members(membership);
    const struct member *surplus = find_missing(&options->listed, members);
    const struct member *unlisted = find_missing(members, &options->listed);
    if (surplus != NULL)
        log_write(options->log, LOG_LEVEL_WARNING,
                  "Membership: the directive cluster lists node %llu, which is not a member in the "
                  "log of this node. Send RAFT ADD, or correct the list",
                  (ull)surplus->node);
    if (unlisted != NULL && members->count > 1)
        log_write(options->log, LOG_LEVEL_WARNING,
                  "Membership: the directive cluster does not list the member %llu. List all "
                  "members, or this node may found a new cluster if it loses its disk",
                  (ull)unlisted->node);
}

void rejoin_compare_with_list(struct membership *membership)
{
    const struct membership_options *options = &membership->options;
    const struct members *members = membership_first_shard_members(membership);
    if (options->peers == NULL && members->count > 1)
        log_write(options->log, LOG_LEVEL_WARNING,
                  "Membership: the data directory belongs to a cluster of %u nodes, but without a "
                  "cluster-secret this node cannot reach the others. Set it, or make a single node "
                  "by quoin-admin recover (conf/guide/recovery.md)",
                  members->count);
    if (options->peers == NULL || members->count == 0)
        return;
    membership->is_growing = is_alone(membership) &&
                             members_find(&options->listed, options->identity->node_id) != NULL &&
                             find_missing(&options->listed, members) != NULL;
    if (membership->is_growing)
        log_write(options->log, LOG_LEVEL_NOTICE,
                  "Membership: this single node grows to the %u nodes of the directive cluster; "
                  "start the others with empty directories",
                  options->listed.count);
    else if (!options->has_seeds)
        log_differences(membership);
}

void rejoin_step(struct membership *membership)
{
    const struct members *members = membership_first_shard_members(membership);
    if (membership->is_growing)
        grow(membership);
    for (uint32_t i = 0; !membership->is_growing && i < members->count; i++) {
        if (replace_member(membership, members->at[i]))
            return;
    }
}

/* ---- a node without a log ---- */

/* The node must not give up its cluster by itself, because the members may only be cut off. */
void rejoin_report_missing_log(struct membership *membership)
{
    const struct shard *first = replicas_get(membership->options.replicas, 0);
    if (shard_last_index(first) != 0 || shard_leader(first) != 0) {
        membership->without_log_us = 0;
        return;
    }
    if (membership->without_log_us == 0)
        membership->without_log_us = membership->now_us;
    if (membership->is_missing_log_reported ||
        membership->now_us - membership->without_log_us < WITHOUT_LOG_US)
        return;
    membership->is_missing_log_reported = true;
    log_write(membership->options.log, LOG_LEVEL_WARNING,
              "Membership: this node belongs to cluster %016llx, but has received no log. Start "
              "the other members. If none of them has data, this node prevents a new cluster: "
              "start it with an empty directory, and keep the old one (conf/guide/recovery.md)",
              (ull)membership->options.identity->cluster_id);
}

/* Describes this node as a Redis master or replica, in ROLE and INFO replication. Tools such as
 * load balancers select the nodes that report "role:master".
 *
 * With `cluster-enabled yes`, a node is a master when it leads a shard. With one shard, only one
 * node is a master at a time, because a leader without a quorum steps down before another one is
 * elected. A node that leads nothing is a replica of the leader of shard 0.
 *
 * In plain mode, every node forwards requests to the leaders, so every node is a master. An
 * exception is a node that has had no contact to the leader of a shard for several seconds. It
 * reports that it is a replica whose master is down, so that load balancers avoid it. */
#include <stdio.h>

#include "node/internal.h"
#include "server/replication.h"

/* True if this node leads at least one shard. It then accepts writes, so load balancers must treat
 * it as a master. */
static bool leads_any_shard(const struct node *node)
{
    ASSERT(node->shard_count > 0);
    for (uint32_t id = 0; id < node->shard_count; id++) {
        if (shard_lead_term(node->shards[id]) != 0)
            return true;
    }
    return false;
}

/* True if a channel to the node has been dead for so long that the node should have stepped aside
 * if it could. */
static bool stays_dead(const struct node *node, uint64_t peer, enum peers_channel channel)
{
    enum { TRANSFER_US = 1000000 };
    uint64_t since_us = node->peers == NULL ? 0 : peers_dead_since_us(node->peers, peer, channel);
    return since_us != 0 && node->now.boot_us - since_us >= TRANSFER_US;
}

/* Returns whether this node serves all data to clients in plain mode. An election does not count as
 * an interruption, because requests wait for the new leader. */
static bool forwards_all_requests(const struct node *node)
{
    if (node->config->cluster_enabled)
        return false;
    for (uint32_t id = 0; id < node->shard_count; id++) {
        uint64_t leader = shard_leader(node->shards[id]);
        if (leader == 0 ? !exec_shard_waits_for_leader(node->exec, id)
                        : stays_dead(node, leader, PEERS_FORWARD))
            return false;
    }
    return true;
}

/* Describes one other member: its address, whether it is linked, and the seconds since its last
 * message. If there was no message, the seconds since the start of this node. */
static void describe_peer(const struct node *node, const struct member *member,
                          struct replication_peer *out)
{
    ASSERT(member->node != 0 && member->node != node->identity.node_id);
    uint64_t contact_us;
    (void)snprintf(out->host, sizeof(out->host), "%s", member->host);
    out->port = member->port;
    out->is_linked = node_is_linked(node, member->node, &contact_us);
    if (contact_us < node->start_us)
        contact_us = node->start_us;
    out->last_message_s =
        contact_us < node->now.boot_us ? (node->now.boot_us - contact_us) / 1000000 : 0;
}

/* Returns the replication offset of a member: the number of log entries that it has stored. Only
 * leaders know this. For the shards that this node does not lead, the own offset is used, so that
 * these shards do not appear as a delay. */
static uint64_t replication_offset_of(const struct node *node, uint64_t peer)
{
    ASSERT(peer != 0 && peer != node->identity.node_id);
    uint64_t offset = 0;
    for (uint32_t id = 0; id < node->shard_count; id++) {
        struct raft_peer_status peers[RAFT_MEMBERS_MAX];
        bool leads = shard_lead_term(node->shards[id]) != 0;
        size_t count = leads ? shard_peers(node->shards[id], peers) : 0;
        offset += leads ? 0 : shard_applied_index(node->shards[id]);
        for (size_t i = 0; i < count; i++)
            offset += peers[i].id == peer ? peers[i].match : 0;
    }
    return offset;
}

/* Sets the state and the lag of a replica from the shards that this node leads. The worst shard
 * counts. */
static void describe_progress(const struct node *node, uint64_t peer, struct replication_peer *out)
{
    bool is_installing = false, is_behind = false, is_sick = false;
    for (uint32_t id = 0; id < node->shard_count; id++) {
        struct raft_peer_status peers[RAFT_MEMBERS_MAX];
        size_t count = shard_peers(node->shards[id], peers);
        for (const struct raft_peer_status *at = peers; at < peers + count; at++) {
            if (at->id != peer)
                continue;
            uint64_t lag_s = at->behind_us / 1000000;
            out->lag_s = lag_s > out->lag_s ? lag_s : out->lag_s;
            is_installing |= at->is_installing || at->state == RAFT_SNAPSHOT;
            is_behind |= at->has_lost_entries || (at->state == RAFT_PROBE && lag_s > 0);
            is_sick |= at->sickness != SICKNESS_NONE;
        }
    }
    out->state = is_installing ? "send_bulk" : is_behind ? "behind" : is_sick ? "sick" : NULL;
}

/* Describes this node as a master. Only linked members are connected replicas, as in Redis. */
static void describe_master(const struct node *node, struct replication *out)
{
    ASSERT(out->replica_count == 0 && out->offset == 0);
    struct members members = node_current_members(node);
    for (uint32_t id = 0; id < node->shard_count; id++) {
        bool leads = shard_lead_term(node->shards[id]) != 0;
        out->offset +=
            leads ? shard_last_index(node->shards[id]) : shard_applied_index(node->shards[id]);
    }
    for (uint32_t i = 0; i < members.count; i++) {
        struct replication_peer *replica = &out->replicas[out->replica_count];
        if (members.at[i].node == node->identity.node_id)
            continue;
        ASSERT(out->replica_count < COUNT_OF(out->replicas));
        *replica = (struct replication_peer){0};
        describe_peer(node, &members.at[i], replica);
        replica->offset = replication_offset_of(node, members.at[i].node);
        describe_progress(node, members.at[i].node, replica);
        out->replica_count += replica->is_linked;
    }
}

/* Returns the leader of shard 0. During an election returns the last leader or any other member,
 * because a Redis replica always has a master. */
static const struct member *find_master(const struct node *node, const struct members *members)
{
    ASSERT(node->shard_count > 0);
    uint64_t leader = shard_leader(node->shards[0]);
    const struct member *found = NULL;
    if (leader == 0)
        leader = node->published[0].last_leader;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct member *member = &members->at[i];
        if (member->node != node->identity.node_id && (found == NULL || member->node == leader))
            found = member;
    }
    return found;
}

/* Describes this node as a replica. master_link_status is "down" while shard 0 has no leader,
 * because this node then receives no new entries. */
static void describe_replica(const struct node *node, struct replication *out)
{
    ASSERT(node->published != NULL);
    struct members members = node_current_members(node);
    /* Clients use this address to find the master, so one is reported even during an election. */
    const struct member *leader = find_master(node, &members);
    out->is_replica = true;
    for (uint32_t id = 0; id < node->shard_count; id++) {
        out->offset += shard_applied_index(node->shards[id]);
        out->is_installing |= shard_has_lost_rows(node->shards[id]);
    }
    if (leader == NULL)
        return;
    describe_peer(node, leader, &out->master);
    out->master.is_linked &= shard_leader(node->shards[0]) != 0 &&
                             !stays_dead(node, leader->node, PEERS_APPEND) &&
                             !stays_dead(node, leader->node, PEERS_FORWARD);
}

/* Describes this node; the server calls this function (replication_fn). A node without other
 * members is always a master: nobody else could be one, not even while it elects itself. */
static void describe_node(void *ctx, struct replication *out)
{
    const struct node *node = ctx;
    ASSERT(node->membership != NULL);
    node_write_shard_name(node, 0, out->id);
    if (node_is_alone(node) || leads_any_shard(node) || forwards_all_requests(node))
        describe_master(node, out);
    else
        describe_replica(node, out);
}

void node_register_replication(struct node *node)
{
    ASSERT(node->server != NULL);
    server_register_replication_function(node->server, describe_node, node);
}

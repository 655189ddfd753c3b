/* Describes this node as a Redis master or replica, in ROLE and INFO replication. Tools such as
 * load balancers select the nodes that report "role:master".
 *
 * With `cluster-enabled yes`, a node is a master when it leads a shard. A node that leads nothing
 * is a replica of the leader of shard 0.
 *
 * In plain mode, every node forwards requests to the leaders, so every node is a master. An
 * exception is a node that has had no contact to the leader of a shard for several seconds. It
 * reports that it is a replica whose master is down, so that load balancers avoid it.
 *
 * In both modes, a node that has had no majority for several seconds is a replica. With a long
 * election-timeout, it may still lead shards or remember their leaders, but it serves no requests.
 *
 * With sentinel-port, only the node that this port names is a master, and the others are its
 * replicas. Some clients of Sentinel refuse a replica that reports another role.
 *
 * After REPLICAOF, every node is a replica of that Redis server. */
#include "ops/cluster/role.h"

#include <stdio.h>

#include "base/codec/upstream.h"
#include "exec/catalog/upstream_entries.h"
#include "exec/state/leader.h"
#include "raft/group/split.h"

enum { CUT_OFF_US = 5000000 }; /* as long as a node without a leader remains a master */

/* True if this node leads at least one shard. It then accepts writes, so load balancers must treat
 * it as a master. */
static bool leads_any_shard(const struct cluster_state *cluster)
{
    REPLICAS_FOR_EACH(cluster->replicas, id) {
        if (shard_lead_term(cluster_shard(cluster, id)) != 0)
            return true;
    }
    return false;
}

/* True if a channel to the node has been dead for so long that the node should have stepped aside
 * if it could. */
static bool stays_dead(const struct cluster_state *cluster, uint64_t peer,
                       enum peers_channel channel)
{
    enum { TRANSFER_US = 1000000 };
    uint64_t since_us =
        cluster->peers == NULL ? 0 : peers_dead_since_us(cluster->peers, peer, channel);
    return since_us != 0 && cluster->now->boot_us - since_us >= TRANSFER_US;
}

/* Returns whether this node serves all data to clients in plain mode. An election does not count as
 * an interruption, because requests wait for the new leader. */
static bool forwards_all_requests(const struct cluster_state *cluster)
{
    if (cluster->config->cluster_enabled)
        return false;
    REPLICAS_FOR_EACH(cluster->replicas, id) {
        uint64_t leader = shard_leader(cluster_shard(cluster, id));
        if (leader == 0 ? !leader_is_awaited_for(cluster->exec, id)
                        : stays_dead(cluster, leader, PEERS_FORWARD))
            return false;
    }
    return true;
}

/* Describes one other member: its address, whether it is linked, and the seconds since its last
 * message. If there was no message, the seconds since the start of this node. */
static void describe_peer(const struct cluster_state *cluster, const struct member *member,
                          struct replication_peer *out)
{
    ASSERT(member->node != 0 && member->node != cluster->identity->node_id);
    uint64_t contact_us;
    (void)snprintf(out->host, sizeof(out->host), "%s", member->host);
    out->port = member->port;
    out->is_linked = cluster_is_linked(cluster, member->node, &contact_us);
    if (contact_us < cluster->start_us)
        contact_us = cluster->start_us;
    out->last_message_s =
        contact_us < cluster->now->boot_us ? (cluster->now->boot_us - contact_us) / 1000000 : 0;
}

/* Returns the replication offset of a member: the number of log entries that it has stored. Only
 * leaders know this. For the shards that this node does not lead, the own offset is used, so that
 * these shards do not appear as a delay. */
uint64_t role_offset_of_member(const struct cluster_state *cluster, uint64_t peer)
{
    ASSERT(peer != 0);
    uint64_t offset = 0;
    REPLICAS_FOR_EACH(cluster->replicas, id) {
        struct raft_peer_status peers[RAFT_MEMBERS_MAX];
        bool leads =
            peer != cluster->identity->node_id && shard_lead_term(cluster_shard(cluster, id)) != 0;
        size_t count = leads ? shard_peers(cluster_shard(cluster, id), peers) : 0;
        offset += leads ? 0 : shard_applied_index(cluster_shard(cluster, id));
        for (size_t i = 0; i < count; i++)
            offset += peers[i].id == peer ? peers[i].match : 0;
    }
    return offset;
}

/* Sets the state and the lag of a replica from the shards that this node leads. The worst shard
 * counts. */
static void describe_progress(const struct cluster_state *cluster, uint64_t peer,
                              struct replication_peer *out)
{
    bool is_installing = false, is_behind = false, is_sick = false;
    REPLICAS_FOR_EACH(cluster->replicas, id) {
        struct raft_peer_status peers[RAFT_MEMBERS_MAX];
        size_t count = shard_peers(cluster_shard(cluster, id), peers);
        for (const struct raft_peer_status *at = peers; at < peers + count; at++) {
            if (at->id != peer)
                continue;
            uint64_t lag_s = at->behind_us / 1000000;
            out->lag_s = lag_s > out->lag_s ? lag_s : out->lag_s;
            is_installing |= at->is_installing || at->state == RAFT_SNAPSHOT;
            is_behind |= at->has_lost_entries || (at->state == RAFT_PROBE && lag_s > 0);
            is_sick |= at->health_level != HEALTH_OK;
        }
    }
    out->state = is_installing ? "send_bulk" : is_behind ? "behind" : is_sick ? "sick" : NULL;
}

/* The offset of a replica of Redis counts bytes, and that of this node entries. Tools compare the
 * two to see whether a replica has caught up, so the offset is shown as a distance from that of the
 * node. */
static void add_redis_replicas(const struct cluster_state *cluster, struct replication *out)
{
    struct redis_replica_status all[REDIS_REPLICAS_MAX];
    uint32_t count = redis_replicas_describe(cluster->redis_replicas, all);
    for (const struct redis_replica_status *at = all; at < all + count; at++) {
        struct replication_peer *replica = &out->replicas[out->replica_count++];
        *replica = (struct replication_peer){
            .port = at->port,
            .offset = at->behind < out->offset ? out->offset - at->behind : 0,
            .last_message_s = at->silent_s,
            .state = at->state,
            .is_linked = true,
        };
        (void)snprintf(replica->host, sizeof(replica->host), "%.*s", MEMBERS_HOST_MAX, at->host);
    }
}

/* Describes this node as a master. Only linked members are connected replicas, as in Redis. */
static void describe_master(const struct cluster_state *cluster, struct replication *out)
{
    ASSERT(out->replica_count == 0 && out->offset == 0);
    struct members members = cluster_current_members(cluster);
    REPLICAS_FOR_EACH(cluster->replicas, id) {
        bool leads = shard_lead_term(cluster_shard(cluster, id)) != 0;
        out->offset += leads ? shard_last_index(cluster_shard(cluster, id))
                             : shard_applied_index(cluster_shard(cluster, id));
    }
    for (uint32_t i = 0; i < members.count; i++) {
        struct replication_peer *replica = &out->replicas[out->replica_count];
        if (members.at[i].node == cluster->identity->node_id)
            continue;
        ASSERT(out->replica_count < COUNT_OF(out->replicas));
        *replica = (struct replication_peer){0};
        describe_peer(cluster, &members.at[i], replica);
        replica->offset = role_offset_of_member(cluster, members.at[i].node);
        describe_progress(cluster, members.at[i].node, replica);
        out->replica_count += replica->is_linked;
    }
    out->member_count = out->replica_count;
    add_redis_replicas(cluster, out);
}

/* Returns the leader of shard 0. During an election returns the last leader or any other member,
 * because a Redis replica always has a master. */
static const struct member *find_master(const struct cluster_state *cluster,
                                        const struct members *members)
{
    uint64_t leader = shard_leader(cluster_shard(cluster, 0));
    const struct member *found = NULL;
    if (leader == 0)
        leader = shard_last_leader(cluster_shard(cluster, 0));
    for (uint32_t i = 0; i < members->count; i++) {
        const struct member *member = &members->at[i];
        if (member->node != cluster->identity->node_id && (found == NULL || member->node == leader))
            found = member;
    }
    return found;
}

/* Describes this node as a replica. master_link_status is "down" while shard 0 has no leader,
 * because this node then receives no new entries. */
static void describe_replica(const struct cluster_state *cluster, struct replication *out)
{
    struct members members = cluster_current_members(cluster);
    /* Clients use this address to find the master, so one is reported even during an election. */
    const struct member *leader = find_master(cluster, &members);
    out->is_replica = true;
    REPLICAS_FOR_EACH(cluster->replicas, id) {
        out->offset += shard_applied_index(cluster_shard(cluster, id));
        out->is_installing |= shard_needs_rows_of_others(cluster->replicas, id);
    }
    if (leader == NULL)
        return;
    describe_peer(cluster, leader, &out->master);
    out->master.is_linked &= shard_leader(cluster_shard(cluster, 0)) != 0 &&
                             health_time_without_majority_us(cluster->health) < CUT_OFF_US &&
                             !stays_dead(cluster, leader->node, PEERS_APPEND) &&
                             !stays_dead(cluster, leader->node, PEERS_FORWARD);
}

/* A node without other members is always a master: no other node could be one, not even while this
 * node elects itself. */
bool role_is_replica(const struct cluster_state *cluster)
{
    const struct members *members = cluster_members(cluster);
    bool is_alone = members->count == 1 && members->at[0].node == cluster->identity->node_id;
    return !is_alone && (health_time_without_majority_us(cluster->health) >= CUT_OFF_US ||
                         (!leads_any_shard(cluster) && !forwards_all_requests(cluster)));
}

bool role_names_other_master(const struct cluster_state *cluster)
{
    return cluster->named_master != NULL && cluster->named_master->host[0] != 0;
}

static void describe_named_master(const struct cluster_state *cluster, struct replication *out)
{
    describe_replica(cluster, out);
    describe_peer(cluster, cluster->named_master, &out->master);
    add_redis_replicas(cluster, out);
}

bool role_has_upstream(const struct cluster_state *cluster)
{
    struct upstream_target target;
    following_get_target(cluster->exec, &target);
    return target.kind == UPSTREAM_SERVER;
}

/* Describes the cluster as a replica of its upstream, with the lowest offset of all shards. A
 * master sends PING regularly, so the time of the last batch is near that of its last message. */
static void describe_upstream(const struct cluster_state *cluster, struct replication *out)
{
    struct upstream_target target;
    struct upstream_position position;
    uint64_t newest_us = 0, now_us = cluster->now->wall_us;
    following_get_target(cluster->exec, &target);
    memcpy(out->master.host, target.text.data, target.text.size);
    out->master.port = target.port;
    out->is_replica = out->has_upstream = true;
    /* On a full disk, the shards cannot store that the link has ended. */
    out->master.is_linked = health_write_error(cluster->health) == NULL;
    out->offset = UINT64_MAX;
    REPLICAS_FOR_EACH(cluster->replicas, id) {
        following_get_position(cluster->exec, id, &position);
        out->master.is_linked &= position.link == UPSTREAM_UP && position.epoch == target.epoch &&
                                 shard_leader(cluster_shard(cluster, id)) != 0;
        out->is_installing |= position.link == UPSTREAM_SYNCING;
        out->offset = position.offset < out->offset ? position.offset : out->offset;
        if (position.read_offset > out->read_offset)
            out->read_offset = position.read_offset;
        newest_us = position.time_us > newest_us ? position.time_us : newest_us;
    }
    out->master.last_message_s =
        newest_us != 0 && newest_us < now_us ? (now_us - newest_us) / 1000000 : 0;
    if (position.history[0] != 0)
        memcpy(out->id, position.history, sizeof(out->id));
}

void role_describe(const struct cluster_state *cluster, struct replication *out)
{
    *out = (struct replication){0};
    cluster_write_shard_name(cluster, 0, out->id);
    if (role_has_upstream(cluster))
        describe_upstream(cluster, out);
    else if (role_is_replica(cluster))
        describe_replica(cluster, out);
    else if (role_names_other_master(cluster))
        describe_named_master(cluster, out);
    else
        describe_master(cluster, out);
}

/* ---- ROLE ---- */

static void reply_master(struct reply *reply, const struct replication *replication)
{
    ASSERT(!replication->is_replica);
    reply_array(reply, 3);
    reply_bulk_string(reply, "master");
    reply_int(reply, (int64_t)replication->offset);
    reply_array(reply, replication->replica_count);
    for (uint32_t i = 0; i < replication->replica_count; i++) {
        const struct replication_peer *replica = &replication->replicas[i];
        reply_array(reply, 3);
        reply_bulk_string(reply, replica->host);
        reply_bulk_int(reply, replica->port);
        reply_bulk_int(reply, (int64_t)replica->offset);
    }
}

static const char *master_link_state(const struct replication *replication)
{
    if (!replication->master.is_linked)
        return replication->has_upstream && replication->is_installing ? "sync" : "connect";
    return replication->is_installing ? "sync" : "connected";
}

void role_command(struct call *c)
{
    struct replication replication;
    role_describe(call_context(c), &replication);
    if (!replication.is_replica) {
        reply_master(&c->reply, &replication);
        return;
    }
    reply_array(&c->reply, 5);
    reply_bulk_string(&c->reply, "slave");
    reply_bulk_string(&c->reply, replication.master.host);
    reply_int(&c->reply, replication.master.port);
    reply_bulk_string(&c->reply, master_link_state(&replication));
    reply_int(&c->reply, (int64_t)replication.offset);
}

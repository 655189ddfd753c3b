/* The CLUSTER commands. They describe this cluster in the terms of Redis Cluster. The leader of a
 * shard is the master of its slots, and the other voters are its replicas. A node that leads
 * nothing is a replica of the leader of shard 0. Epochs are Raft terms. The replies have the shape
 * of Redis 7.0, because clients parse their fields by position.
 *
 * The replies name a master for each shard even during an election, because clients fail if a slot
 * has no master. If a client sends a command to that node, the command waits there for the next
 * leader. */
#include "ops/cluster/cluster_replies.h"

#include "base/codec/slot.h"
#include "exec/state/leader.h"
#include "ops/cluster/cluster_state.h"
#include "router/slots/slot_map.h"
#include "server/session/session.h"

typedef unsigned long long ull;

/* ---- names ---- */

/* Finds a member by its name. Names are computed each time, because a cluster has few members. */
static const struct member *find_member_by_name(const struct members *members, struct bytes name)
{
    for (uint32_t i = 0; i < members->count; i++) {
        char id[CLUSTER_NAME_SIZE + 1];
        cluster_write_member_name(&members->at[i], id);
        if (bytes_equal(bytes_of_string(id), name))
            return &members->at[i];
    }
    return NULL;
}

/* Replies that no member has the given name. The client may have sent a very long name, so the
 * reply repeats only its beginning. */
static void reply_unknown_node(struct call *c)
{
    call_error(c, "ERR Unknown node %.*s", (int)(c->argv[2].size < 128 ? c->argv[2].size : 128),
               (const char *)c->argv[2].data);
}

/* ---- slots and leaders ---- */

static bool has_known_leader(const struct cluster_state *cluster, uint32_t shard)
{
    return shard_leader(cluster_shard(cluster, shard)) != 0;
}

/* Clients fail if a slot has no master. So a shard that a split has just added shows the members of
 * shard 0, which it will have, too. */
static const struct members *members_of_shard(const struct cluster_state *cluster, uint32_t shard)
{
    const struct shard *replica = cluster_shard(cluster, shard);
    return shard_members(replica)->count == 0 && shard > 0 ? cluster_members(cluster)
                                                           : shard_members(replica);
}

static bool is_member_of_shard(const struct cluster_state *cluster, uint32_t shard, uint64_t id)
{
    return members_find(members_of_shard(cluster, shard), id) != NULL;
}

/* Returns the master of a shard, which is its leader. During an election, returns this node,
 * because commands wait here for the next leader. If commands no longer wait, this node is probably
 * isolated: then returns the last known leader. Returns 0 if the shard has no members yet. */
static uint64_t master_of_shard(const struct cluster_state *cluster, uint32_t shard)
{
    uint64_t last = shard_last_leader(cluster_shard(cluster, shard)),
             own = cluster->identity->node_id;
    const struct members *members = members_of_shard(cluster, shard);
    /* A new node can know the leader before its log names any member. */
    if (members->count == 0)
        return 0;
    if (has_known_leader(cluster, shard))
        return shard_leader(cluster_shard(cluster, shard));
    if (last != 0 && !leader_is_awaited_for(cluster->exec, shard) &&
        is_member_of_shard(cluster, shard, last))
        return last;
    return is_member_of_shard(cluster, shard, own) ? own : members->at[0].node;
}

/* Returns how many shards have the node `id` as their master. A node that is the master of no shard
 * is a replica. */
static uint32_t count_mastered_shards(const struct cluster_state *cluster, uint64_t id)
{
    uint32_t count = 0;
    for (uint32_t shard = 0; shard < cluster->replicas->shard_count; shard++)
        count += master_of_shard(cluster, shard) == id;
    return count;
}

/* True if the node has been unreachable for cluster-node-timeout. Clients should then stop using
 * it. */
static bool has_timed_out(const struct cluster_state *cluster, uint64_t id)
{
    uint64_t contact_us, timeout_us = (uint64_t)cluster->config->cluster_node_timeout_ms * 1000;
    if (cluster_is_linked(cluster, id, &contact_us))
        return false;
    /* After the start, every node gets the full time to connect. */
    uint64_t since_us = contact_us > cluster->start_us ? contact_us : cluster->start_us;
    ASSERT(since_us <= cluster->now->boot_us);
    return cluster->now->boot_us - since_us >= timeout_us;
}

/* Returns the epoch of a node: the highest term of the shards that it leads, or the term of shard 0
 * if the node leads no shard. */
static uint64_t epoch_of_node(const struct cluster_state *cluster, uint64_t id)
{
    uint64_t epoch = 0;
    REPLICAS_FOR_EACH(cluster->replicas, shard) {
        uint64_t term = shard_term(cluster_shard(cluster, shard));
        if (master_of_shard(cluster, shard) == id && term > epoch)
            epoch = term;
    }
    return epoch != 0 ? epoch : shard_term(cluster_shard(cluster, 0));
}

/* ---- CLUSTER SLOTS and SHARDS ---- */

/* Clients connect to the nodes of CLUSTER SLOTS, and a client with TLS cannot use a plain port. */
static bool has_port_for(const struct cluster_state *cluster, const struct call *c, uint64_t node)
{
    return !c->session->peer.has_tls || membership_tls_port(cluster->membership, node) != 0;
}

/* Appends a node as CLUSTER SLOTS shows it: address, port, name and metadata. */
static void reply_slots_node(const struct cluster_state *cluster, struct call *c,
                             const struct member *member)
{
    char id[CLUSTER_NAME_SIZE + 1];
    cluster_write_member_name(member, id);
    reply_array(&c->reply, 4);
    reply_bulk_string(&c->reply, member->host);
    reply_int(&c->reply, cluster_client_port(cluster, member, c->session->peer.has_tls));
    reply_bulk_string(&c->reply, id);
    reply_map(&c->reply, 0); /* no further metadata, such as a host name */
}

/* Writes the voters of a shard, the master first, and returns their number. */
static uint32_t list_voters(const struct cluster_state *cluster, uint32_t shard,
                            struct members *out)
{
    const struct members *members = members_of_shard(cluster, shard);
    uint64_t leader = master_of_shard(cluster, shard);
    *out = (struct members){0};
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->at[i].node == leader)
            out->at[out->count++] = cluster_with_current_address(cluster, &members->at[i]);
    }
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->at[i].node != leader && members->at[i].is_voter)
            out->at[out->count++] = cluster_with_current_address(cluster, &members->at[i]);
    }
    ASSERT(out->count <= members->count);
    return out->count;
}

/* Appends one range of slots with its master and replicas. A node that leads any shard is not
 * listed as a replica, because a Redis node is either a master or a replica. The client redis-py
 * uses the role of a node in the first range for all ranges. If a master were a replica in the
 * first range, redis-py would skip it in commands for all masters (DBSIZE, KEYS, FLUSHALL). */
static void reply_slots_range(const struct cluster_state *cluster, struct call *c, uint32_t shard)
{
    ASSERT(master_of_shard(cluster, shard) != 0);
    struct members voters;
    uint32_t all = list_voters(cluster, shard, &voters), count = 1;
    ASSERT(all > 0); /* the Raft core accepts no configuration without a voter */
    for (uint32_t i = 1; i < all; i++) {
        if (count_mastered_shards(cluster, voters.at[i].node) == 0 &&
            !has_timed_out(cluster, voters.at[i].node) &&
            has_port_for(cluster, c, voters.at[i].node))
            voters.at[count++] = voters.at[i];
    }
    reply_array(&c->reply, 2 + count);
    reply_int(&c->reply, slot_map_range(cluster->slot_map, shard).first);
    reply_int(&c->reply, slot_map_range(cluster->slot_map, shard).last);
    for (uint32_t i = 0; i < count; i++)
        reply_slots_node(cluster, c, &voters.at[i]);
}

/* CLUSTER SLOTS. Clients take the first node of a range as its master. */
void cluster_reply_slots(struct call *c)
{
    const struct cluster_state *cluster = call_context(c);
    size_t mark = reply_defer(&c->reply);
    size_t count = 0;
    SLOT_MAP_FOR_EACH(cluster->slot_map, shard) {
        uint64_t master = master_of_shard(cluster, shard);
        if (master == 0 || !has_port_for(cluster, c, master))
            continue;
        reply_slots_range(cluster, c, shard);
        count++;
    }
    reply_defer_array(&c->reply, mark, count);
}

/* Appends a node as CLUSTER SHARDS shows it. Health has only two values here: Redis also has
 * "loading", but a node that still receives its data is linked and counts as online. */
static void reply_shards_node(const struct cluster_state *cluster, struct call *c,
                              const struct member *member, uint64_t leader, uint64_t offset)
{
    char id[CLUSTER_NAME_SIZE + 1];
    uint64_t contact_us;
    uint16_t tls_port = membership_tls_port(cluster->membership, member->node);
    cluster_write_member_name(member, id);
    reply_map(&c->reply, tls_port != 0 ? 8 : 7);
    reply_bulk_string(&c->reply, "id");
    reply_bulk_string(&c->reply, id);
    reply_bulk_string(&c->reply, "port");
    reply_int(&c->reply, member->port);
    if (tls_port != 0) {
        reply_bulk_string(&c->reply, "tls-port");
        reply_int(&c->reply, tls_port);
    }
    reply_bulk_string(&c->reply, "ip");
    reply_bulk_string(&c->reply, member->host);
    reply_bulk_string(&c->reply, "endpoint");
    reply_bulk_string(&c->reply, member->host);
    reply_bulk_string(&c->reply, "role");
    reply_bulk_string(&c->reply, member->node == leader ? "master" : "replica");
    reply_bulk_string(&c->reply, "replication-offset");
    reply_int(&c->reply, (int64_t)offset);
    reply_bulk_string(&c->reply, "health");
    reply_bulk_string(&c->reply,
                      cluster_is_linked(cluster, member->node, &contact_us) ? "online" : "fail");
}

/* Returns the last log index that a member has stored. Only the leader knows it for other members.
 * On other nodes the result is the commit index, as an estimate. */
static uint64_t replication_offset_of(const struct cluster_state *cluster, uint32_t shard,
                                      uint64_t id)
{
    if (id == cluster->identity->node_id)
        return shard_last_index(cluster_shard(cluster, shard));
    struct raft_peer_status peers[RAFT_MEMBERS_MAX];
    size_t count = shard_peers(cluster_shard(cluster, shard), peers);
    for (size_t i = 0; i < count; i++) {
        if (peers[i].id == id)
            return peers[i].match;
    }
    return shard_commit_index(cluster_shard(cluster, shard));
}

/* CLUSTER SHARDS. The reply has one entry for each shard, so a node that leads several shards is in
 * several entries. Redis has one entry for each master. */
void cluster_reply_shards(struct call *c)
{
    const struct cluster_state *cluster = call_context(c);
    reply_array(&c->reply, cluster->replicas->shard_count);
    SLOT_MAP_FOR_EACH(cluster->slot_map, shard) {
        struct members voters;
        uint32_t count = list_voters(cluster, shard, &voters);
        reply_map(&c->reply, 2);
        reply_bulk_string(&c->reply, "slots");
        reply_array(&c->reply, 2);
        reply_int(&c->reply, slot_map_range(cluster->slot_map, shard).first);
        reply_int(&c->reply, slot_map_range(cluster->slot_map, shard).last);
        reply_bulk_string(&c->reply, "nodes");
        reply_array(&c->reply, count);
        for (uint32_t i = 0; i < count; i++)
            reply_shards_node(cluster, c, &voters.at[i], master_of_shard(cluster, shard),
                              replication_offset_of(cluster, shard, voters.at[i].node));
    }
}

/* ---- CLUSTER NODES and REPLICAS ---- */

/* Returns the master of a replica. Returns NULL if the node is a master itself, or if shard 0 has
 * no members. */
static const struct member *master_of_replica(const struct cluster_state *cluster,
                                              const struct members *members, uint64_t id)
{
    return count_mastered_shards(cluster, id) > 0
               ? NULL
               : members_find(members, master_of_shard(cluster, 0));
}

/* Appends the slots of a master as ranges, in the syntax of CLUSTER NODES. */
static void append_slot_ranges(const struct cluster_state *cluster, uint64_t id, struct buf *out)
{
    SLOT_MAP_FOR_EACH(cluster->slot_map, shard) {
        if (master_of_shard(cluster, shard) != id)
            continue;
        int first = slot_map_range(cluster->slot_map, shard).first,
            last = slot_map_range(cluster->slot_map, shard).last;
        ASSERT(first <= last); /* there are more slots than shards */
        if (first == last)
            buf_printf(out, " %d", first);
        else
            buf_printf(out, " %d-%d", first, last);
    }
}

/* Appends one line of CLUSTER NODES. The fields are positional: id, address, flags, master, ping,
 * pong, epoch, link state, slots. */
static void append_node_line(const struct cluster_state *cluster, const struct call *c,
                             const struct members *members, const struct member *member,
                             struct buf *out)
{
    char id[CLUSTER_NAME_SIZE + 1], master_id[CLUSTER_NAME_SIZE + 1] = "-";
    uint64_t contact_us;
    bool is_us = member->node == cluster->identity->node_id;
    bool leads = count_mastered_shards(cluster, member->node) > 0;
    bool is_there = cluster_is_linked(cluster, member->node, &contact_us);
    /* The flag "fail?" means a suspicion: there is no link, but the timeout has not passed yet. */
    const char *health = has_timed_out(cluster, member->node) ? ",fail" : is_there ? "" : ",fail?";
    const struct member *master = master_of_replica(cluster, members, member->node);
    cluster_write_member_name(member, id);
    if (master != NULL)
        cluster_write_member_name(master, master_id);
    uint64_t pong_ms = 0;
    if (!is_us && contact_us != 0 && contact_us <= cluster->now->boot_us)
        pong_ms = (cluster->now->wall_us - (cluster->now->boot_us - contact_us)) / 1000;
    buf_printf(out, "%s %s:%u@%u %s%s%s %s 0 %llu %llu %s", id, member->host,
               cluster_client_port(cluster, member, c->session->peer.has_tls), member->peer_port,
               is_us ? "myself," : "", leads ? "master" : "slave", health, master_id, (ull)pong_ms,
               (ull)epoch_of_node(cluster, member->node), is_there ? "connected" : "disconnected");
    append_slot_ranges(cluster, member->node, out);
}

/* CLUSTER NODES. The reply has one line for each member of shard 0, including learners. */
void cluster_reply_nodes(struct call *c)
{
    const struct cluster_state *cluster = call_context(c);
    struct buf text = {0};
    struct members members = cluster_current_members(cluster);
    for (uint32_t i = 0; i < members.count; i++) {
        append_node_line(cluster, c, &members, &members.at[i], &text);
        buf_append_u8(&text, '\n');
    }
    reply_verbatim(&c->reply, "txt", buf_bytes(&text));
    buf_free(&text);
}

/* CLUSTER REPLICAS. The reply has the nodes whose master is the named node (master_of_replica). */
void cluster_reply_replicas(struct call *c)
{
    const struct cluster_state *cluster = call_context(c);
    struct members members = cluster_current_members(cluster);
    const struct member *named = find_member_by_name(&members, c->argv[2]);
    if (named == NULL) {
        reply_unknown_node(c);
        return;
    }
    if (count_mastered_shards(cluster, named->node) == 0) {
        call_error(c, "ERR The specified node is not a master");
        return;
    }
    size_t mark = reply_defer(&c->reply);
    size_t count = 0;
    for (uint32_t i = 0; i < members.count; i++) {
        if (master_of_replica(cluster, &members, members.at[i].node) != named)
            continue;
        struct buf line = {0};
        append_node_line(cluster, c, &members, &members.at[i], &line);
        reply_bulk(&c->reply, buf_bytes(&line));
        buf_free(&line);
        count++;
    }
    reply_defer_array(&c->reply, mark, count);
}

/* CLUSTER COUNT-FAILURE-REPORTS. Always 0, because Raft has no failure reports. Monitoring tools
 * request the number. */
void cluster_reply_failure_reports(struct call *c)
{
    const struct cluster_state *cluster = call_context(c);
    struct members members = cluster_current_members(cluster);
    if (find_member_by_name(&members, c->argv[2]) == NULL)
        reply_unknown_node(c);
    else
        reply_int(&c->reply, 0);
}

/* ---- CLUSTER INFO, LINKS, MYID and MYSHARDID ---- */

struct sums {
    int led_slots; /* number of slots whose shard has a leader */
    size_t leaders;
    uint64_t epoch;
};

/* Computes the numbers of CLUSTER INFO. Tools treat the cluster as broken unless all slots have a
 * leader. */
static struct sums count_slots_and_leaders(const struct cluster_state *cluster)
{
    struct sums sums = {0};
    const struct members *members = cluster_members(cluster);
    REPLICAS_FOR_EACH(cluster->replicas, shard) {
        uint64_t term = shard_term(cluster_shard(cluster, shard));
        if (has_known_leader(cluster, shard))
            sums.led_slots += slot_map_range(cluster->slot_map, shard).last -
                              slot_map_range(cluster->slot_map, shard).first + 1;
        if (term > sums.epoch)
            sums.epoch = term;
    }
    for (uint32_t i = 0; i < members->count; i++)
        sums.leaders += count_mastered_shards(cluster, members->at[i].node) > 0;
    ASSERT(sums.led_slots <= SLOT_COUNT);
    ASSERT(sums.leaders <= cluster->replicas->shard_count); /* Each shard has one master. */
    return sums;
}

/* CLUSTER INFO. The fields are those of Redis, because tools check cluster_state and the slot
 * counts. */
void cluster_reply_info(struct call *c)
{
    const struct cluster_state *cluster = call_context(c);
    struct buf text = {0};
    struct sums sums = count_slots_and_leaders(cluster);
    ASSERT(sums.led_slots >= 0 && sums.led_slots <= SLOT_COUNT);
    struct peers_counters counters = {0};
    if (cluster->peers != NULL)
        counters = peers_counters(cluster->peers);
    buf_printf(&text,
               "cluster_state:%s\r\ncluster_slots_assigned:%d\r\ncluster_slots_ok:%d\r\n"
               "cluster_slots_pfail:0\r\ncluster_slots_fail:%d\r\ncluster_known_nodes:%u\r\n"
               "cluster_size:%zu\r\ncluster_current_epoch:%llu\r\ncluster_my_epoch:%llu\r\n",
               sums.led_slots == SLOT_COUNT ? "ok" : "fail", SLOT_COUNT, sums.led_slots,
               SLOT_COUNT - sums.led_slots, cluster_members(cluster)->count, sums.leaders,
               (ull)sums.epoch, (ull)epoch_of_node(cluster, cluster->identity->node_id));
    buf_printf(&text,
               "cluster_stats_messages_sent:%llu\r\ncluster_stats_messages_received:%llu\r\n"
               "total_cluster_links_buffer_limit_exceeded:0\r\n",
               (ull)counters.frames_out, (ull)counters.frames_in);
    reply_verbatim(&c->reply, "txt", buf_bytes(&text));
    buf_free(&text);
}

/* Appends one link as CLUSTER LINKS shows it. `queued` is the number of bytes that wait to be
 * sent. */
static void reply_link(const struct cluster_state *cluster, struct call *c,
                       const struct member *member, size_t queued)
{
    ASSERT(member->node != cluster->identity->node_id);
    char id[CLUSTER_NAME_SIZE + 1];
    cluster_write_member_name(member, id);
    reply_map(&c->reply, 6);
    reply_bulk_string(&c->reply, "direction");
    reply_bulk_string(&c->reply, cluster->identity->node_id < member->node ? "to" : "from");
    reply_bulk_string(&c->reply, "node");
    reply_bulk_string(&c->reply, id);
    reply_bulk_string(&c->reply, "create-time");
    reply_int(&c->reply, 0); /* the time is not recorded */
    reply_bulk_string(&c->reply, "events");
    reply_bulk_string(&c->reply, queued > 0 ? "rw" : "r");
    reply_bulk_string(&c->reply, "send-buffer-allocated");
    reply_int(&c->reply, (int64_t)queued);
    reply_bulk_string(&c->reply, "send-buffer-used");
    reply_int(&c->reply, (int64_t)queued);
}

/* CLUSTER LINKS. There are four connections to each node, one for each channel. The node with the
 * smaller number opens them. */
void cluster_reply_links(struct call *c)
{
    const struct cluster_state *cluster = call_context(c);
    struct members members = cluster_current_members(cluster);
    size_t mark = reply_defer(&c->reply);
    size_t count = 0;
    for (uint32_t i = 0; i < members.count; i++) {
        struct peers_status status;
        if (cluster->peers == NULL || !peers_status(cluster->peers, members.at[i].node, &status))
            continue;
        for (int channel = 0; channel < PEERS_CHANNELS; channel++) {
            if (!status.is_linked[channel])
                continue;
            reply_link(cluster, c, &members.at[i], status.queued[channel]);
            count++;
        }
    }
    reply_defer_array(&c->reply, mark, count);
}

/* CLUSTER MYID. A node that is not a member of a shard yet uses the store id of its own
 * directory. */
void cluster_reply_myid(struct call *c)
{
    const struct cluster_state *cluster = call_context(c);
    char id[CLUSTER_NAME_SIZE + 1];
    const struct member *own = members_find(cluster_members(cluster), cluster->identity->node_id);
    cluster_write_member_name(own != NULL ? own : membership_own_address(cluster->membership), id);
    reply_bulk_string(&c->reply, id);
}

/* CLUSTER MYSHARDID. A Redis node belongs to one shard, but this node has a copy of every shard. So
 * the reply names the first shard whose master is this node, or shard 0 if there is none. */
void cluster_reply_myshardid(struct call *c)
{
    const struct cluster_state *cluster = call_context(c);
    char id[CLUSTER_NAME_SIZE + 1];
    uint32_t shard = 0;
    while (shard < cluster->replicas->shard_count &&
           master_of_shard(cluster, shard) != cluster->identity->node_id)
        shard++;
    cluster_write_shard_name(cluster, shard < cluster->replicas->shard_count ? shard : 0, id);
    reply_bulk_string(&c->reply, id);
}

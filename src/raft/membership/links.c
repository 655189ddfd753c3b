/* This node is linked to all members of all shards and to nodes that are joining. If other nodes
 * have newer member lists, raft/peers/views.c adds links to the members in those lists. */
#include "raft/membership/links.h"

#include <stdio.h>

#include "raft/membership/internal.h"

void links_connect(struct peers *peers, struct log *log, const struct member *member)
{
    if (member->host[0] == 0)
        return;
    struct peers_member peer = {.node = member->node,
                                .store_id = member->store_id,
                                .port = member->peer_port,
                                .client_port = member->port};
    (void)snprintf(peer.host, sizeof(peer.host), "%s", member->host);
    if (peers_set_member(peers, &peer) != PEERS_OK)
        log_write(log, LOG_LEVEL_WARNING,
                  "Links: not connecting to node %llu at %s:%u: the limit of %d other nodes is "
                  "reached",
                  (unsigned long long)member->node, member->host, member->peer_port, PEERS_MAX);
}

/* The nodes to which links must remain. */
struct listed {
    uint64_t nodes[PEERS_MAX];
    size_t count;
};

static bool is_listed(const struct listed *listed, uint64_t node)
{
    for (size_t i = 0; i < listed->count; i++) {
        if (listed->nodes[i] == node)
            return true;
    }
    return false;
}

static void add_listed(struct listed *listed, uint64_t node)
{
    if (listed->count < PEERS_MAX)
        listed->nodes[listed->count++] = node;
}

/* Connects to all members of all shards. If two shards have different addresses or store ids for a
 * node, the shard with the lower number counts, because the member list of shard 0 is
 * authoritative. */
static void link_members(struct membership *membership, struct listed *listed)
{
    const struct membership_options *options = &membership->options;
    REPLICAS_FOR_EACH(options->replicas, id) {
        const struct members *members = shard_members(replicas_get(options->replicas, id));
        for (uint32_t i = 0; i < members->count; i++) {
            const struct member *member = &members->at[i];
            if (is_listed(listed, member->node))
                continue;
            add_listed(listed, member->node);
            if (member->node != options->identity->node_id)
                links_connect(options->peers, options->log, member);
        }
    }
    for (size_t i = 0; i < membership->joining_count; i++)
        add_listed(listed, membership->joining[i].member.node);
}

/* Adapts the links to the member lists, if these have changed. A node without members waits to be
 * added to a cluster, and keeps its links until then. */
static void update_links(struct membership *membership)
{
    const struct membership_options *options = &membership->options;
    struct listed listed = {0};
    uint64_t version = 1 + membership->joining_count;
    REPLICAS_FOR_EACH(options->replicas, id)
        version += shard_members_version(replicas_get(options->replicas, id)) << 8;
    if (version == membership->links_version ||
        membership_first_shard_members(membership)->count == 0)
        return;
    membership->links_version = version;
    link_members(membership, &listed);
    ASSERT(listed.count > 0); /* Otherwise all links would be removed. */
    for (size_t i = peers_count(options->peers); i-- > 0;) {
        uint64_t node = peers_node_at(options->peers, i);
        if (!is_listed(&listed, node))
            peers_remove_member(options->peers, node);
    }
}

void membership_update_links(struct membership *membership)
{
    const struct shard *first = replicas_get(membership->options.replicas, 0);
    if (membership->options.peers == NULL)
        return;
    update_links(membership);
    struct peers_view view = {.last_index = shard_last_index(first),
                              .last_term = shard_last_term(first),
                              .members = shard_members(first)};
    peers_set_view(membership->options.peers, &view);
}

/* How a new node and a cluster find each other. The node dials its seeds: addresses at which it
 * expects any member. A seed gets no link, but answers with its view. The node then dials these
 * members, which refuse it, and record it as a new node for raft/membership/.
 *
 * A seed is a peer with a number that no node has. So it shares the lookup of names, the delays and
 * the handshake with the other peers.
 *
 * Only a handshake states whether a node has a cluster; heartbeats do not. So for a node without a
 * cluster, each handshake expires at its deadline, which counts from the start of the connection.
 * The node then renews the link. So its knowledge is recent also after a pause or a silent cut, and
 * each member that it is linked to invites it again. */
#include <stdio.h>

#include "raft/peers/internal.h"

enum { APPLICATION_US = 3 * DIAL_MAX_US }; /* A new node that still runs has dialled again. */

/* ---- the new node ---- */

void peers_add_seed(struct peers *peers, const struct member *address)
{
    struct peers_member seed = {.node = PEERS_FIRST_SEED + peers->seed_count++,
                                .port = address->peer_port,
                                .client_port = address->port};
    (void)snprintf(seed.host, sizeof(seed.host), "%s", address->host);
    enum peers_err err = peers_set_member(peers, &seed);
    ASSERT(err == PEERS_OK);
}

void peers_set_applying(struct peers *peers, bool is_applying)
{
    peers->is_applying = is_applying;
}

bool seeds_are_needed(const struct peers *peers)
{
    for (size_t i = 0; peers->self.cluster_id != 0 && i < peers->peer_count; i++) {
        if (peer_active_link(peers->peers[i], PEERS_CONTROL) != NULL)
            return false;
    }
    return peers->is_applying;
}

void seeds_record_answer(struct peers *peers, struct peer *seed, const struct hello *challenge,
                         struct peers_view view)
{
    struct members members = *view.members;
    if (members.count == 1) { /* A single node logs its address only when it adds a member. */
        (void)snprintf(members.at[0].host, sizeof(members.at[0].host), "%s", seed->member.host);
        members.at[0].port = seed->member.client_port;
        members.at[0].peer_port = seed->member.port;
    }
    view.members = &members;
    seed->claims.cluster_id = challenge->cluster_id;
    seed->claims.greeted_us = peers->now.boot_us;
    seed->claims.seed_node = challenge->from_node;
    seed->seed_dial.answered = challenge->dial;
    (void)snprintf(seed->error, sizeof(seed->error), "node %llu, which belongs to %s cluster",
                   (unsigned long long)challenge->from_node,
                   challenge->cluster_id != 0 ? "a" : "no");
    (void)peers_store_view(peers, challenge, &view);
}

/* ---- what a node without a cluster knows about the others ---- */

/* A link of a simulator has no handshake, and so no deadline. */
static bool has_expired(const struct peers *peers, const struct link *link)
{
    return link != NULL && link->deadline_us != 0 && peers->now.boot_us >= link->deadline_us;
}

static void renew_links(struct peers *peers, struct peer *peer)
{
    peers_renew_links(peers, peer);
    if (peer->resolved_us != 0)
        peer->resolved_us = peers->now.boot_us; /* A slow lookup must not delay the link. */
}

static void renew_other_links(struct peers *peers, const struct peer *expired)
{
    for (size_t i = 0; i < peers->peer_count; i++) {
        struct peer *peer = peers->peers[i];
        if (peer != expired && !peer_is_seed(peer) && peer->channels[PEERS_CONTROL].link != NULL)
            renew_links(peers, peer);
    }
}

void seeds_expire_links(struct peers *peers, struct peer *peer)
{
    for (int i = 0; peers->self.cluster_id == 0 && i < PEERS_CHANNELS; i++) {
        if (!has_expired(peers, peer_active_link(peer, (enum peers_channel)i)))
            continue;
        renew_links(peers, peer);
        if (peers->renews_links_together)
            renew_other_links(peers, peer);
    }
}

void peers_renew_links_together(struct peers *peers)
{
    peers->renews_links_together = true;
}

uint64_t peers_empty_store_id(const struct peers *peers, uint64_t node)
{
    const struct peer *peer = peers_find(peers, node);
    const struct link *control = peer == NULL ? NULL : peer_active_link(peer, PEERS_CONTROL);
    bool can_be_invited = control != NULL && peer_active_link(peer, PEERS_FORWARD) != NULL;
    return can_be_invited && control->cluster_id == 0 ? control->store_id : 0;
}

static struct peers_seed result_of_dial(const struct peers *peers, const struct peer *seed,
                                        const struct link *link)
{
    if (link == NULL || link->state == LINK_CONNECTING)
        return (struct peers_seed){.state = PEERS_SEED_SILENT};
    if (link->reason != LINK_REFUSED && link->reason != LINK_REFUSED_BY_PEER)
        return (struct peers_seed){.state = PEERS_SEED_FAILING};
    if (link->verdict == HELLO_SAME_NODE)
        return (struct peers_seed){PEERS_SEED_EMPTY, peers->self.node, peers->self.store_id};
    if (link->dial != seed->seed_dial.answered)
        return (struct peers_seed){.state = PEERS_SEED_REFUSING};
    bool is_empty = link->verdict == HELLO_INTRODUCED && link->cluster_id == 0;
    return (struct peers_seed){is_empty ? PEERS_SEED_EMPTY : PEERS_SEED_REFUSING,
                               seed->claims.seed_node, link->store_id};
}

void seeds_record_dial(const struct peers *peers, struct peer *peer, const struct link *link)
{
    if (!peer_is_seed(peer))
        return;
    peer->seed_dial.result = result_of_dial(peers, peer, link);
    peer->seed_dial.expiry_us = link == NULL ? 0 : link->deadline_us;
}

bool peers_seed(const struct peers *peers, uint64_t number, struct peers_seed *out)
{
    const struct peer *seed = peers_find(peers, number);
    if (seed == NULL)
        return false;
    const struct link *link = seed->channels[PEERS_CONTROL].link;
    *out = seed->seed_dial.result;
    if (out->state == PEERS_SEED_EMPTY && peers->now.boot_us >= seed->seed_dial.expiry_us)
        *out = (struct peers_seed){.state = PEERS_SEED_SILENT};
    if (out->state == PEERS_SEED_SILENT && link != NULL && link->state != LINK_CONNECTING)
        out->state = PEERS_SEED_PENDING;
    return true;
}

void peers_repeat_handshakes(struct peers *peers)
{
    for (size_t i = 0; i < peers->peer_count; i++) {
        peers_renew_links(peers, peers->peers[i]);
        peers->peers[i]->seed_dial = (struct seed_dial){0};
    }
}

void seeds_record_member(struct peers *peers, const struct hello *greeting,
                         const struct peers_view *view)
{
    if (greeting->cluster_id != 0)
        peers->recent_members[view->last_index != 0] =
            (struct recent_member){greeting->from_node, peers->now.boot_us + APPLICATION_US};
}

uint64_t peers_find_recent_member(const struct peers *peers, bool has_log)
{
    const struct recent_member *member = &peers->recent_members[has_log];
    return peers->now.boot_us < member->expiry_us ? member->node : 0;
}

/* ---- a cluster that no longer exists ---- */

static bool is_answering(const struct peers *peers, const struct peer *peer)
{
    return peer != NULL && peer->claims.greeted_us != 0 &&
           peers->now.boot_us - peer->claims.greeted_us < APPLICATION_US;
}

/* An old answer proves nothing, because the node may have joined the cluster since. Another cluster
 * may have the data, too: that of a recovery or a restore. */
static bool may_have_data(const struct peers *peers, uint64_t node, uint64_t last_volume)
{
    const struct peer *peer = peers_find(peers, node);
    if (is_answering(peers, peer))
        return peer->claims.cluster_id != 0;
    return last_volume == 0 || node <= last_volume;
}

uint64_t peers_find_node_with_data(const struct peers *peers, uint64_t last_volume)
{
    for (size_t i = 0; i < peers->peer_count; i++) {
        const struct peer *peer = peers->peers[i];
        bool had_cluster = peer->claims.cluster_id != 0;
        uint64_t node = peer_is_seed(peer) ? peer->claims.seed_node : peer->member.node;
        if ((had_cluster && is_answering(peers, peer)) ||
            ((had_cluster || peer->reported_at.last_index != 0) &&
             may_have_data(peers, node, last_volume)))
            return node;
    }
    return 0;
}

uint64_t peers_forget_lost_cluster(struct peers *peers, uint64_t last_volume)
{
    ASSERT(peers->self.cluster_id == 0);
    uint64_t lost = peers->met_cluster_id;
    if (lost == 0 || peers->view_count > 0 || peers_find_node_with_data(peers, last_volume) != 0)
        return 0;
    for (size_t i = 0; i < peers->peer_count; i++)
        peers->peers[i]->claims.cluster_id = 0;
    peers_drop_views(peers);
    return lost;
}

/* ---- the members ---- */

void seeds_record_new_node(struct peers *peers, const struct hello *greeting,
                           const struct member *address)
{
    if (!greeting->is_applying || address->host[0] == 0 || address->port == 0 ||
        hello_check(greeting, &peers->self) != HELLO_WELCOME)
        return;
    struct peers_claim *claim = &peers->new_nodes[0];
    for (size_t i = 1; i < MEMBERS_MAX && claim->member.node != greeting->from_node; i++) {
        struct peers_claim *other = &peers->new_nodes[i];
        if (other->member.node == greeting->from_node || other->last_us < claim->last_us)
            claim = other;
    }
    *claim = (struct peers_claim){.member = *address, .last_us = peers->now.boot_us};
    claim->member.node = greeting->from_node;
}

bool peers_take_new_node(struct peers *peers, struct member *out)
{
    for (size_t i = 0; i < MEMBERS_MAX; i++) {
        struct peers_claim claim = peers->new_nodes[i];
        peers->new_nodes[i] = (struct peers_claim){0};
        *out = claim.member;
        if (claim.member.node != 0 && peers->now.boot_us - claim.last_us < APPLICATION_US)
            return true;
    }
    return false;
}

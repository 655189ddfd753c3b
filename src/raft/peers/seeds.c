/* How a new node and a cluster find each other. The node dials its seeds: addresses at which it
 * expects any member. A seed gets no link, but answers with its view. The node then dials these
 * members, which refuse it, and record it as a new node for raft/membership/.
 *
 * A seed is a peer with a number that no node has. So it shares the lookup of names, the delays and
 * the handshake with the other peers. */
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

static bool is_answering(const struct peers *peers, const struct peer *peer)
{
    return peer != NULL && peer->claims.greeted_us != 0 &&
           peers->now.boot_us - peer->claims.greeted_us < APPLICATION_US;
}

static bool seed_may_have_cluster(const struct peers *peers, const struct peer *seed)
{
    const struct link *link = seed->channels[PEERS_CONTROL].link;
    bool is_connected = link != NULL && link->state != LINK_CONNECTING;
    return seed->claims.cluster_id != 0 || seed->claims.is_refusing || seed->error[0] == 0 ||
           (is_connected && !is_answering(peers, seed));
}

bool peers_may_have_cluster(const struct peers *peers)
{
    for (size_t i = 0; i < peers_count(peers); i++) {
        if (is_answering(peers, peers->peers[i]) && peers->peers[i]->claims.cluster_id != 0)
            return true;
    }
    for (size_t i = peers_count(peers); i < peers->peer_count; i++) {
        if (seed_may_have_cluster(peers, peers->peers[i]))
            return true;
    }
    return false;
}

bool peers_has_seed_answered(const struct peers *peers, uint64_t node)
{
    for (size_t i = peers_count(peers); i < peers->peer_count; i++) {
        if (peers->peers[i]->claims.seed_node == node && is_answering(peers, peers->peers[i]))
            return true;
    }
    return false;
}

void seeds_forget_dials(struct peers *peers)
{
    for (size_t i = peers_count(peers); i < peers->peer_count; i++) {
        struct peer *seed = peers->peers[i];
        struct link *link = seed->channels[PEERS_CONTROL].link;
        if (link != NULL) {
            link_fail(link, LINK_DROPPED, NULL);
            peers_close_link(peers, seed, PEERS_CONTROL);
        }
        seed->error[0] = 0;
    }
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
    (void)snprintf(seed->error, sizeof(seed->error), "node %llu, which belongs to %s cluster",
                   (unsigned long long)challenge->from_node,
                   challenge->cluster_id != 0 ? "a" : "no");
    (void)peers_store_view(peers, challenge, &view);
}

/* ---- a cluster that no longer exists ---- */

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

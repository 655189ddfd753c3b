/* The list of peers, ordered by node id. A peer is in the list because the local log or a newer
 * view (views.c) names it. */
#include <string.h>

#include "base/net/dial.h"
#include "base/util/mem.h"
#include "raft/peers/internal.h"

static void close_links(struct peers *peers, struct peer *peer)
{
    for (int i = 0; i < PEERS_CHANNELS; i++) {
        if (peer->channels[i].link == NULL)
            continue;
        link_fail(peer->channels[i].link, LINK_DROPPED, NULL);
        peers_close_link(peers, peer, (enum peers_channel)i);
    }
}

void peers_renew_links(struct peers *peers, struct peer *peer)
{
    close_links(peers, peer);
    peers_dial_now(peers, peer);
}

static void free_peer(struct peer *peer)
{
    buf_free(&peer->heartbeats);
    buf_free(&peer->answers);
    buf_free(&peer->requests.postponed);
    mem_free(peer);
}

/* Returns the position of the node in the sorted list, or the position where it would be
 * inserted. */
static size_t find_position(const struct peers *peers, uint64_t node)
{
    size_t at = 0;
    while (at < peers->peer_count && peers->peers[at]->member.node < node)
        at++;
    return at;
}

/* Closes the links of the peer for which `contradicts` returns true. The channels of these links
 * dial again at once. */
static void close_links_if(struct peers *peers, struct peer *peer,
                           bool (*contradicts)(const struct peers *, const struct peer *,
                                               const struct link *))
{
    for (int i = 0; i < PEERS_CHANNELS; i++) {
        struct link *link = peer->channels[i].link;
        if (link == NULL || !contradicts(peers, peer, link))
            continue;
        link_fail(link, LINK_DROPPED, NULL);
        peers_close_link(peers, peer, (enum peers_channel)i);
        peer->channels[i].dial_at_us = peers->now.boot_us;
    }
}

static bool has_other_store(const struct peers *peers, const struct peer *peer,
                            const struct link *link)
{
    (void)peers;
    return peer->member.store_id != 0 && link->store_id != 0 &&
           link->store_id != peer->member.store_id;
}

static bool has_other_cluster(const struct peers *peers, const struct peer *peer,
                              const struct link *link)
{
    (void)peer;
    return peers->self.cluster_id != 0 && link->cluster_id != 0 &&
           link->cluster_id != peers->self.cluster_id;
}

static bool has_no_cluster(const struct peers *peers, const struct peer *peer,
                           const struct link *link)
{
    (void)peers;
    (void)peer;
    return link->state == LINK_UP && link->cluster_id == 0;
}

void peers_close_links_without_cluster(struct peers *peers)
{
    for (size_t i = 0; i < peers->peer_count; i++)
        close_links_if(peers, peers->peers[i], has_no_cluster);
}

uint64_t peers_awaited_cluster(const struct peers *peers)
{
    return peers->self.cluster_id == 0 ? peers->met_cluster_id : 0;
}

struct peer *peers_add(struct peers *peers, uint64_t node)
{
    size_t at = find_position(peers, node);
    if (peers->peer_count == PEERS_MAX)
        return NULL;
    memmove(&peers->peers[at + 1], &peers->peers[at],
            (peers->peer_count - at) * sizeof(peers->peers[0]));
    struct peer *peer = peers->peers[at] = mem_zero(sizeof(*peer));
    peers->peer_count++;
    peers->next_at = 0;
    peer->member.node = node;
    /* The node with the smaller id dials. If this is the peer, this node waits for a while before
     * it sends a dial request to the peer. */
    if (!peers_is_dialler(peers, peer))
        peer->channels[PEERS_CONTROL].dial_at_us = peers->now.boot_us + DIAL_REQUEST_US;
    return peer;
}

void peers_update_address(const struct peers *peers, struct peer *peer)
{
    bool is_reported = peer->reported_at.last_index != 0;
    ASSERT(is_reported || peer->is_listed);
    peer->member = is_reported ? peer->reported : peer->listed;
    claims_choose_address(peers, peer);
    peer->is_named = !dial_parse_address(peer->member.host, peer->member.port, &peer->address);
    peer->resolved_us = 0;
}

void peers_update_member(struct peers *peers, struct peer *peer)
{
    peers_update_address(peers, peer);
    close_links_if(peers, peer, has_other_store);
}

enum peers_err peers_set_member(struct peers *peers, const struct peers_member *member)
{
    ASSERT(member->node != 0 && member->node != peers->self.node);
    struct peer *peer = peers_find(peers, member->node);
    if (peer == NULL)
        peer = peers_add(peers, member->node);
    if (peer == NULL)
        return PEERS_FULL;
    peer->is_listed = true;
    peer->listed = *member;
    peer->listed.host[PEERS_HOST_SIZE - 1] = 0;
    peers_update_member(peers, peer);
    return PEERS_OK;
}

void peers_remove_member(struct peers *peers, uint64_t node)
{
    struct peer *peer = peers_find(peers, node);
    if (peer == NULL)
        return;
    peer->is_listed = false;
    if (peer->reported_at.last_index == 0)
        peers_delete(peers, peer);
}

/* Stores which links of the peer have ended, because the peer is freed before peers_next_input can
 * report their ends. */
static void store_lost_links(struct peers *peers, const struct peer *peer)
{
    for (int i = 0; i < PEERS_CHANNELS; i++) {
        if (!peer->channels[i].down_due)
            continue;
        ASSERT(peers->lost_link_count < COUNT_OF(peers->lost_links));
        peers->lost_links[peers->lost_link_count++] =
            (struct lost_link){peer->member.node, (enum peers_channel)i};
    }
}

void peers_delete(struct peers *peers, struct peer *peer)
{
    size_t at = find_position(peers, peer->member.node);
    ASSERT(peers->peers[at] == peer);
    peers->peer_count--;
    memmove(&peers->peers[at], &peers->peers[at + 1],
            (peers->peer_count - at) * sizeof(peers->peers[0]));
    peers->next_at = 0;
    close_links(peers, peer);
    store_lost_links(peers, peer);
    free_peer(peer);
}

void peers_set_cluster(struct peers *peers, uint64_t cluster_id)
{
    ASSERT(cluster_id != 0);
    peers->self.cluster_id = cluster_id;
    for (size_t i = 0; i < peers->peer_count; i++)
        close_links_if(peers, peers->peers[i], has_other_cluster);
}

uint64_t peers_newest_epoch(const struct peers *peers)
{
    return peers->newest_epoch > peers->self.epoch ? peers->newest_epoch : peers->self.epoch;
}

void peers_set_epoch(struct peers *peers, uint64_t epoch)
{
    ASSERT(epoch > peers->self.epoch && peers->self.epoch != 0);
    peers->self.epoch = epoch;
    for (size_t i = 0; i < peers->peer_count; i++)
        peers_renew_links(peers, peers->peers[i]);
}

uint64_t peers_store_id(const struct peers *peers, uint64_t node)
{
    const struct peer *peer = peers_find(peers, node);
    return peer == NULL ? 0 : peer->member.store_id;
}

size_t peers_count(const struct peers *peers)
{
    return peers->peer_count - peers->seed_count;
}

uint64_t peers_node_at(const struct peers *peers, size_t at)
{
    ASSERT(at < peers->peer_count);
    return peers->peers[at]->member.node;
}

void peers_free_all(struct peers *peers)
{
    for (size_t i = 0; i < peers->peer_count; i++) {
        close_links(peers, peers->peers[i]);
        free_peer(peers->peers[i]);
    }
    peers->peer_count = 0;
}

/* ---- versions ---- */

void peers_require_version(struct peers *peers, uint16_t version)
{
    ASSERT(peers->self.versions.required <= version && version <= peers->self.versions.newest);
    peers->self.versions.required = version;
    for (size_t i = 0; i < peers->peer_count * PEERS_CHANNELS; i++) {
        struct link *link = peer_active_link(peers->peers[i / PEERS_CHANNELS],
                                             (enum peers_channel)(i % PEERS_CHANNELS));
        if (link != NULL && version_agree(peers->self.versions, link->versions) == 0)
            link_fail(link, LINK_DROPPED, NULL);
    }
}

struct version_range peers_versions(const struct peers *peers, uint64_t node)
{
    const struct peer *peer = peers_find(peers, node);
    struct version_range range = {0};
    for (int i = 0; peer != NULL && i < PEERS_CHANNELS; i++) {
        const struct link *link = peer_active_link(peer, (enum peers_channel)i);
        if (link == NULL)
            continue;
        range.required = version_max(range.required, link->versions.required);
        range.newest = version_max(range.newest, link->versions.newest);
    }
    return range;
}

void peers_drop_links(struct peers *peers, uint64_t node)
{
    const struct peer *peer = peers_find(peers, node);
    for (int i = 0; peer != NULL && i < PEERS_CHANNELS; i++) {
        struct link *link = peer_active_link(peer, (enum peers_channel)i);
        if (link != NULL)
            link_fail(link, LINK_DROPPED, NULL);
    }
}

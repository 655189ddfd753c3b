/* Membership views: which members the log of another node names.
 *
 * A Raft server also processes messages from nodes outside its own configuration (thesis 4.1), so
 * links must not depend on the local member list alone. A node that was away while members were
 * replaced, or a new node that replays the log from its start, has an old list and would refuse the
 * leader whose entries it needs. Therefore both ends of a handshake send the position of their log
 * and the members that it names. The later log, in the order of Raft's elections (thesis 3.6.1),
 * holds every membership change that was committed in the earlier one.
 *
 *   own log     ------------|                         names 1 2 3
 *   node 4's    ---------------------------|          names 1 2 4: node 4 is linked, too
 *   own log     --------------------------------|     names 1 2 4: the view of node 4 has expired
 *
 * A view only decides which nodes have links. Votes and acknowledgements are counted by the
 * configuration in the local log (node/cluster.c: is_from_member). */
#include <stdio.h>

#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "raft/peers/internal.h"

static bool has_member(const struct peers_view *view, uint64_t node, uint64_t store_id)
{
    for (uint32_t i = 0; i < view->members->count; i++) {
        const struct member *member = &view->members->at[i];
        if (member->node == node)
            return member->store_id == 0 || member->store_id == store_id;
    }
    return false;
}

bool peers_store_view(struct peers *peers, const struct hello *sender,
                      const struct peers_view *view)
{
    size_t at = 0;
    if (!view_is_newer(view, &peers->view) || NODE_MUTANT(newer_views_are_ignored))
        return false;
    while (at < peers->view_count && peers->views[at]->sender != sender->from_node)
        at++;
    if (at == VIEWS_MAX)
        return false;
    if (at == peers->view_count)
        peers->views[peers->view_count++] = mem_alloc(sizeof(struct received_view));
    struct received_view *received = peers->views[at];
    *received = (struct received_view){.sender = sender->from_node,
                                       .cluster_id = sender->cluster_id,
                                       .has_leader = sender->has_leader,
                                       .view = *view,
                                       .members = *view->members};
    received->view.members = &received->members;
    return has_member(view, sender->from_node, sender->from_store);
}

/* ---- applying received views ---- */

/* Makes room for another peer that only a view names. At the limit, deletes the peer with the
 * oldest view of this kind. Returns false if no such peer has an older view. */
static bool make_room_for_peer(struct peers *peers, const struct peers_view *view)
{
    struct peer *oldest = NULL;
    size_t count = 0;
    for (size_t i = 0; i < peers->peer_count; i++) {
        struct peer *peer = peers->peers[i];
        if (peer->is_listed)
            continue;
        count++;
        if (oldest == NULL || view_is_newer(&oldest->reported_at, &peer->reported_at))
            oldest = peer;
    }
    if (count < REPORTED_MAX && peers->peer_count < PEERS_MAX)
        return true;
    if (oldest == NULL || !view_is_newer(view, &oldest->reported_at))
        return false;
    peers_delete(peers, oldest);
    return true;
}

static struct peer *add_peer_from_view(struct peers *peers, const struct received_view *received,
                                       const struct member *member)
{
    if (!make_room_for_peer(peers, &received->view))
        return NULL;
    log_write(peers->log, LOG_LEVEL_NOTICE,
              "Node %llu at %.100s:%u is a member according to the newer log of node %llu",
              (unsigned long long)member->node, member->host, member->peer_port,
              (unsigned long long)received->sender);
    return peers_add(peers, member->node);
}

static uint64_t preferred_cluster(const struct peers *peers)
{
    return peers->self.cluster_id != 0 ? peers->self.cluster_id : peers->met_cluster_id;
}

/* The positions in the logs of two clusters cannot be compared: a restored cluster may be far
 * behind the one that it replaces. */
static bool has_better_report(const struct peers *peers, const struct peer *peer,
                              const struct received_view *received)
{
    if (peer->reported_at.last_index == 0)
        return false;
    if (peer->reported_cluster_id != received->cluster_id)
        return received->cluster_id != preferred_cluster(peers);
    return view_is_newer(&peer->reported_at, &received->view);
}

static void apply_reported_member(struct peers *peers, const struct received_view *received,
                                  const struct member *member)
{
    if (member->node == peers->self.node || member->node >= PEERS_FIRST_SEED ||
        member->host[0] == 0)
        return;
    struct peer *peer = peers_find(peers, member->node);
    if (peer == NULL)
        peer = add_peer_from_view(peers, received, member);
    if (peer == NULL || has_better_report(peers, peer, received))
        return;
    peer->reported_cluster_id = received->cluster_id;
    peer->reported_at = received->view;
    peer->reported_at.members = NULL;
    peer->reported = (struct peers_member){.node = member->node,
                                           .store_id = member->store_id,
                                           .port = member->peer_port,
                                           .client_port = member->port};
    (void)snprintf(peer->reported.host, sizeof(peer->reported.host), "%s", member->host);
    peers_update_member(peers, peer);
}

static void drop_report(struct peers *peers, struct peer *peer)
{
    peer->reported_at = (struct peers_view){0};
    if (peer->is_listed)
        peers_update_member(peers, peer);
    else
        peers_delete(peers, peer);
}

/* A node without a cluster waits for the first one that it meets, or for a later one with a leader.
 * It keeps the members of both, because any of them may have the data (seeds.c). */
static void meet_cluster(struct peers *peers, const struct received_view *received)
{
    if (peers->self.cluster_id != 0 || received->cluster_id == 0 ||
        (peers->met_cluster_id != 0 && !received->has_leader))
        return;
    peers->met_cluster_id = received->cluster_id;
    peers_close_links_without_cluster(peers);
}

/* A node without a cluster has no log that would let older views expire. */
static void drop_removed_members(struct peers *peers, const struct received_view *received)
{
    if (peers->self.cluster_id != 0 || !received->has_leader)
        return;
    for (size_t i = peers->peer_count; i-- > 0;) {
        struct peer *peer = peers->peers[i];
        if (peer->reported_at.last_index == 0 ||
            peer->reported_cluster_id != received->cluster_id ||
            !view_is_newer(&received->view, &peer->reported_at) ||
            members_find(&received->members, peer->member.node) != NULL)
            continue;
        peer->claims.cluster_id = 0;
        drop_report(peers, peer);
    }
}

static void drop_reports_of_other_clusters(struct peers *peers)
{
    for (size_t i = peers->peer_count; i-- > 0;) {
        struct peer *peer = peers->peers[i];
        if (peer->reported_at.last_index != 0 &&
            peer->reported_cluster_id != peers->self.cluster_id)
            drop_report(peers, peer);
    }
    peers->met_cluster_id = 0;
}

void peers_apply_views(struct peers *peers)
{
    for (size_t i = 0; i < peers->view_count; i++) {
        struct received_view *received = peers->views[i];
        meet_cluster(peers, received);
        drop_removed_members(peers, received);
        for (uint32_t at = 0; at < received->members.count; at++)
            apply_reported_member(peers, received, &received->members.at[at]);
        mem_free(received);
    }
    peers->view_count = 0;
    if (peers->self.cluster_id != 0 && peers->met_cluster_id != 0)
        drop_reports_of_other_clusters(peers);
}

/* ---- expiry ---- */

/* Removes the members that were reported by views up to this position; NULL: by any view. */
static void expire_views(struct peers *peers, const struct peers_view *position)
{
    for (size_t i = peers->peer_count; i-- > 0;) {
        struct peer *peer = peers->peers[i];
        if (peer->reported_at.last_index != 0 &&
            (position == NULL || !view_is_newer(&peer->reported_at, position)))
            drop_report(peers, peer);
    }
}

void peers_set_view(struct peers *peers, const struct peers_view *view)
{
    bool has_moved = view_is_newer(view, &peers->view);
    peers->view = *view;
    if (has_moved)
        expire_views(peers, view);
}

void peers_drop_views(struct peers *peers)
{
    expire_views(peers, NULL);
    peers->met_cluster_id = 0;
}

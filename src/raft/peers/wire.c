/* Links without sockets, whose bytes a simulator or a test moves. */
#include "raft/peers/internal.h"

static void store_identity(struct peer *peer, const struct peers *other)
{
    peer->wire.store_id = other->self.store_id;
    peer->wire.incarnation = other->options.incarnation;
    peer->wire.versions = other->self.versions;
}

bool peers_wire_handshake(struct peers *dialler, struct peers *acceptor)
{
    struct peer *peer = peers_find(dialler, acceptor->self.node);
    if (peer == NULL)
        return false;
    struct hello hello = {
        .protocol = HELLO_PROTOCOL,
        .has_leader = dialler->has_leader,
        .versions = dialler->self.versions,
        .cluster_id = dialler->self.cluster_id,
        .from_node = dialler->self.node,
        .from_store = dialler->self.store_id,
        .to_node = acceptor->self.node,
        .to_store = peer->member.store_id,
        .incarnation = dialler->options.incarnation,
        .epoch = dialler->self.epoch,
        .dial = UINT64_MAX, /* never stale, because the caller decides when there is a link */
    };
    if (handshake_check_before_proof(acceptor, &hello) != HELLO_WELCOME)
        return false;
    claims_record(acceptor, &hello, &dialler->options.address, true);
    claims_record_rival(acceptor, &hello);
    enum hello_verdict verdict = handshake_check_dialler(acceptor, &hello, &dialler->view);
    struct hello challenge = {.protocol = HELLO_PROTOCOL,
                              .has_leader = acceptor->has_leader,
                              .versions = acceptor->self.versions,
                              .cluster_id = acceptor->self.cluster_id,
                              .from_node = acceptor->self.node,
                              .from_store = acceptor->self.store_id,
                              .to_node = dialler->self.node,
                              .epoch = acceptor->self.epoch,
                              .incarnation = acceptor->options.incarnation};
    claims_record(dialler, &challenge, &acceptor->options.address, false);
    claims_record_rival(dialler, &challenge);
    handshake_store_view(dialler, &challenge, verdict, &acceptor->view);
    (void)handshake_check_member(dialler, &challenge);
    bool is_welcome = verdict == HELLO_WELCOME;
    if (is_welcome) {
        store_identity(peer, acceptor);
        store_identity(peers_find(acceptor, dialler->self.node), dialler);
    }
    return is_welcome;
}

void peers_wire_open_link(struct peers *peers, uint64_t node, enum peers_channel channel,
                          uint64_t serial)
{
    ASSERT(peers->loop == NULL);
    struct peer *peer = peers_find(peers, node);
    ASSERT(peer != NULL && serial > 0);
    struct link *link = link_new(NULL, -1, 0, LINK_GREETING);
    link->node = node;
    link->channel = channel;
    link->cluster_id = peers->self.cluster_id;
    link->store_id = peer->wire.store_id != 0 ? peer->wire.store_id : peer->member.store_id;
    link->incarnation = peer->wire.incarnation;
    link->versions = peer->wire.store_id != 0 ? peer->wire.versions : peers->self.versions;
    peers->links_made = serial - 1;
    peers_activate_link(peers, peer, link);
}

void peers_wire_close_link(struct peers *peers, uint64_t node, enum peers_channel channel)
{
    struct peer *peer = peers_find(peers, node);
    if (peer == NULL || peer->channels[channel].link == NULL)
        return;
    link_fail(peer->channels[channel].link, LINK_ENDED, NULL);
    peers_close_link(peers, peer, channel);
}

void peers_wire_take_output(struct peers *peers, uint64_t node, enum peers_channel channel,
                            struct buf *out)
{
    struct peer *peer = peers_find(peers, node);
    struct link *link = peer == NULL ? NULL : peer_active_link(peer, channel);
    if (link == NULL)
        return;
    link_lock(link);
    buf_append(out, buf_bytes(&link->out));
    link->sent_bytes += link->out.size;
    buf_clear(&link->out);
    link_unlock(link);
}

void peers_wire_add_input(struct peers *peers, uint64_t node, enum peers_channel channel,
                          struct bytes bytes)
{
    struct peer *peer = peers_find(peers, node);
    struct link *link = peer == NULL ? NULL : peer_active_link(peer, channel);
    if (link == NULL)
        return;
    /* Inputs that peers_next_input has not returned yet point into the buffer that grows here. So
     * the caller must have called peers_next_input until it returned false. */
    ASSERT(channel != PEERS_CONTROL || peer->batch_left == 0);
    link_add_input(link, bytes);
    peers->next_at = 0;
}

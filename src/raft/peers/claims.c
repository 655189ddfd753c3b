/* What other nodes state about themselves in a handshake: their store id and their address.
 *
 * A node with the number of a peer and another store id is refused, but it is recorded as a
 * rejoining node. raft/membership/ decides whether it replaces the member.
 *
 * Only a leader can write an address into the log, and an election needs links. So a peer is not
 * only dialled at its address in the log. Failed dials rotate over up to three addresses: the one
 * that the peer has announced, the one in the log, and the one in the directive `cluster`. A wrong
 * address is harmless, because the handshake proves the number, the store id and the cluster. */
#include "base/codec/cluster_id.h"
#include "raft/peers/internal.h"

enum {
    ADDRESSES_MAX = 3,
    /* A rival that runs is met again within this time, even if only one of the addresses is its. */
    RIVAL_US = 2 * ADDRESSES_MAX * DIAL_MAX_US,
};

static bool is_of_peer(const struct peer *peer, uint64_t store_id)
{
    return store_id != 0 && (peer->member.store_id == 0 || peer->member.store_id == store_id);
}

const struct peers_claim *peers_own_claim(const struct peers *peers, uint64_t node)
{
    const struct peer *peer = peers_find(peers, node);
    return peer != NULL && is_of_peer(peer, peer->claims.own.member.store_id) ? &peer->claims.own
                                                                              : NULL;
}

const struct peers_claim *peers_rejoining_node(const struct peers *peers, uint64_t node)
{
    const struct peer *peer = peers_find(peers, node);
    uint64_t store_id = peer == NULL ? 0 : peer->claims.rejoining.member.store_id;
    return store_id != 0 && !is_of_peer(peer, store_id) ? &peer->claims.rejoining : NULL;
}

static void update_claim(struct peers_claim *claim, const struct hello *greeting,
                         const struct member *address, uint64_t now_us)
{
    if (claim->member.store_id != greeting->from_store)
        claim->first_us = now_us;
    claim->last_us = now_us;
    claim->member = *address;
    claim->member.node = greeting->from_node;
    claim->member.store_id = greeting->from_store;
}

void claims_record(struct peers *peers, const struct hello *greeting, const struct member *address,
                   bool is_dialler)
{
    struct peer *peer = peers_find(peers, greeting->from_node);
    if (peer == NULL || hello_check(greeting, &peers->self) != HELLO_WELCOME)
        return;
    struct peer_claims *claims = &peer->claims;
    claims->cluster_id = greeting->cluster_id;
    claims->greeted_us = peers->now.boot_us;
    if (!is_of_peer(peer, greeting->from_store)) {
        update_claim(&claims->rejoining, greeting, address, peers->now.boot_us);
        return;
    }
    /* A process with a copy of the data directory must not take the address of a running peer. */
    const struct link *control = peer_active_link(peer, PEERS_CONTROL);
    if (control != NULL && control->incarnation != greeting->incarnation)
        return;
    claims->rejoining = (struct peers_claim){0};
    update_claim(&claims->own, greeting, address, peers->now.boot_us);
    bool is_dialled_there =
        strcmp(peer->member.host, address->host) == 0 && peer->member.port == address->peer_port;
    if (!is_dialler || address->host[0] == 0 || is_dialled_there)
        return;
    claims->dial_choice = 0;
    peers_update_address(peers, peer);
}

/* ---- rivals ---- */

void claims_record_rival(struct peers *peers, const struct hello *greeting)
{
    struct peer *peer = peers_find(peers, greeting->from_node);
    if (peer != NULL && greeting->has_leader &&
        cluster_ids_are_related(greeting->cluster_id, peers->self.cluster_id))
        peer->claims.rival_until_us = peers->now.boot_us + RIVAL_US;
}

void peers_set_has_leader(struct peers *peers, bool has_leader)
{
    peers->has_leader = has_leader;
}

uint64_t peers_find_rival(const struct peers *peers)
{
    for (size_t i = 0; i < peers->peer_count; i++) {
        const struct peer *peer = peers->peers[i];
        if (peers->now.boot_us < peer->claims.rival_until_us &&
            peer_active_link(peer, PEERS_CONTROL) == NULL)
            return peer->member.node;
    }
    return 0;
}

/* ---- which address is dialled ---- */

struct addresses {
    struct peers_member at[ADDRESSES_MAX];
    uint32_t count;
};

static void add_address(struct addresses *known, const char *host, uint16_t port,
                        uint16_t client_port)
{
    for (uint32_t i = 0; i < known->count; i++) {
        if (known->at[i].port == port && strcmp(known->at[i].host, host) == 0)
            return;
    }
    struct peers_member *address = &known->at[known->count++];
    *address = (struct peers_member){.port = port, .client_port = client_port};
    memcpy(address->host, host, strlen(host) + 1);
}

static void list_addresses(const struct peers *peers, const struct peer *peer,
                           struct addresses *known)
{
    const struct peers_member *logged =
        peer->reported_at.last_index != 0 ? &peer->reported : &peer->listed;
    const struct member *announced = &peer->claims.own.member;
    const struct member *configured = members_find(&peers->options.configured, logged->node);
    known->count = 0;
    if (is_of_peer(peer, announced->store_id) && announced->host[0] != 0)
        add_address(known, announced->host, announced->peer_port, announced->port);
    add_address(known, logged->host, logged->port, logged->client_port);
    if (configured != NULL)
        add_address(known, configured->host, configured->peer_port, configured->port);
}

void claims_choose_address(const struct peers *peers, struct peer *peer)
{
    struct addresses known;
    list_addresses(peers, peer, &known);
    struct peers_member chosen = known.at[peer->claims.dial_choice % known.count];
    chosen.node = peer->member.node;
    chosen.store_id = peer->member.store_id;
    peer->member = chosen;
}

void claims_note_failed_dial(struct peers *peers, struct peer *peer)
{
    struct addresses known;
    list_addresses(peers, peer, &known);
    peer->resolved_us = 0; /* A container comes back with its name, but with a new address. */
    if (known.count == 1)
        return;
    peer->claims.dial_choice++;
    peers_update_address(peers, peer);
}

/* Creates and frees struct peers, keeps the list of peers, and reports their status for INFO. The
 * links to the peers are created and closed by functions in tick.c. */
#include "peers/peers.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "peers/internal.h"
#include "net/dial.h"

/* ---- creating and freeing struct peers ---- */

static void check_options(const struct peers_options *options)
{
    ASSERT(options->node != 0 && options->store_id != 0 && options->run != 0);
    ASSERT(options->tick_us > 0 && options->silent_us > options->tick_us);
    ASSERT(options->loop == NULL || options->port != 0);
}

static bool open_cluster_port(struct peers *peers, struct buf *error)
{
    struct listen_options options = {
        .addresses = peers->options.bind,
        .address_count = peers->options.bind_count,
        .port = peers->options.port,
        .backlog = PENDING_MAX,
        .kind = peers->options.listener_kind,
    };
    if (!listeners_open(&peers->listeners, &options)) {
        buf_printf(error, "cannot open the cluster port: %s", peers->listeners.error);
        return false;
    }
    peers->is_listening = true;
    for (size_t i = 0; i < peers->listeners.count; i++) {
        bool is_watched = loop_add(peers->loop, &peers->listeners.all[i].source);
        ASSERT(is_watched); /* loop_add cannot fail while few descriptors are open */
    }
    return true;
}

bool peers_load_certificates(struct peers *peers, const struct tls_files *files, struct buf *error)
{
    if (!peers->options.use_tls)
        return true;
    struct tls *tls = tls_new_for_nodes(files, error);
    if (tls == NULL)
        return false;
    tls_free(peers->tls);
    peers->tls = tls;
    return true;
}

static bool open_network(struct peers *peers, struct buf *error)
{
    const struct peers_options *options = &peers->options;
    if (options->secret.size == 0) {
        buf_append_string(error, "cluster-secret is not set; a node of a cluster needs the same "
                                 "secret as the other nodes");
        return false;
    }
    if (!peers_load_certificates(peers, &options->tls_files, error) ||
        !open_cluster_port(peers, error))
        return false;
    if (options->has_thread && !pulse_start(&peers->pulse)) {
        buf_printf(error, "cannot start the pulse thread: %s", strerror(errno));
        return false;
    }
    log_write(peers->log, LOG_LEVEL_NOTICE, "Node %llu listens for other nodes on port %u%s",
              (unsigned long long)options->node, options->port,
              options->use_tls ? ", with TLS" : "");
    return true;
}

bool peers_open(struct peers **out, const struct peers_options *options, uint64_t boot_us,
                struct buf *error)
{
    check_options(options);
    struct peers *peers = mem_zero(sizeof(*peers));
    peers->options = *options;
    buf_append(&peers->secret, options->secret);
    peers->log = options->log;
    peers->loop = options->loop;
    peers->prng = prng_init(options->seed);
    peers->self = (struct hello_self){options->cluster_id, options->node, options->store_id};
    peers->now.boot_us = boot_us;
    list_init(&peers->resolutions);
    peers->rpc = rpc_new(peers_rpc_wire(peers), options->log);
    pulse_init(&peers->pulse, options->tick_us, options->busy_max_us, boot_us);
    *out = peers;
    if (options->loop == NULL || open_network(peers, error))
        return true;
    peers_close(peers);
    *out = NULL;
    return false;
}

static void close_links(struct peers *peers, struct peer *peer)
{
    for (int i = 0; i < PEERS_CHANNELS; i++) {
        if (peer->channels[i].link == NULL)
            continue;
        link_fail(peer->channels[i].link, LINK_DROPPED, NULL);
        peers_close_link(peers, peer, (enum peers_channel)i);
    }
}

static void free_peer(struct peer *peer)
{
    buf_free(&peer->heartbeats);
    buf_free(&peer->answers);
    buf_free(&peer->postponed);
    mem_free(peer);
}

/* Frees the resolver thread and all name lookups. Waits for a lookup in progress, for as long as
 * the resolver of the system takes. */
static void free_resolutions(struct peers *peers)
{
    worker_free(peers->resolver);
    while (!list_is_empty(&peers->resolutions)) {
        struct resolution *left = CONTAINER_OF(peers->resolutions.next, struct resolution, all);
        list_remove(&left->all);
        mem_free(left);
    }
}

void peers_close(struct peers *peers)
{
    if (peers == NULL)
        return;
    for (size_t i = 0; peers->is_listening && i < peers->listeners.count; i++)
        loop_remove(peers->loop, &peers->listeners.all[i].source);
    if (peers->is_listening)
        listeners_close(&peers->listeners);
    for (size_t i = 0; i < peers->pending_count; i++)
        link_free(peers->pending[i]);
    for (size_t i = 0; i < peers->peer_count; i++) {
        close_links(peers, peers->peers[i]);
        free_peer(peers->peers[i]);
    }
    for (size_t i = 0; i < peers->view_count; i++)
        mem_free(peers->views[i]);
    free_resolutions(peers);
    pulse_fini(&peers->pulse);
    tls_free(peers->tls);
    message_scratch_free(&peers->scratch);
    peers_release_large_entry(peers);
    buf_free(&peers->secret);
    rpc_free(peers->rpc);
    mem_free(peers);
}

/* ---- the list of peers ---- */

/* Returns the position of the node in the sorted list, or the position where it would be
 * inserted. */
static size_t find_position(const struct peers *peers, uint64_t node)
{
    size_t at = 0;
    while (at < peers->peer_count && peers->peers[at]->member.node < node)
        at++;
    return at;
}

struct peer *peers_find(const struct peers *peers, uint64_t node)
{
    size_t at = find_position(peers, node);
    bool is_there = at < peers->peer_count && peers->peers[at]->member.node == node;
    return is_there ? peers->peers[at] : NULL;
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

void peers_update_member(struct peers *peers, struct peer *peer)
{
    bool is_reported = peer->reported_at.last_index != 0;
    ASSERT(is_reported || peer->is_listed);
    peer->member = is_reported ? peer->reported : peer->listed;
    peer->is_named = !dial_parse_address(peer->member.host, peer->member.port, &peer->address);
    peer->resolved_us = 0;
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

size_t peers_count(const struct peers *peers)
{
    return peers->peer_count;
}

uint64_t peers_node_at(const struct peers *peers, size_t at)
{
    ASSERT(at < peers->peer_count);
    return peers->peers[at]->member.node;
}

/* ---- the status for INFO ---- */

static void add_channel_status(struct peers_status *out, const struct channel *channel, int at)
{
    struct link *link = channel->link;
    if (link == NULL)
        return;
    link_lock(link);
    out->sent_bytes += link->sent_bytes;
    link_unlock(link);
    out->received_bytes += link->received_bytes;
    if (!link_is_up(link))
        return;
    out->is_linked[at] = true;
    out->incarnation[at] = link->incarnation;
    out->queued[at] = link_unsent_bytes(link);
}

bool peers_status(const struct peers *peers, uint64_t node, struct peers_status *out)
{
    const struct peer *peer = peers_find(peers, node);
    if (peer == NULL)
        return false;
    *out = (struct peers_status){
        .member = peer->member,
        .rtt_us = peer->rtt_us,
        .contact_us = peer->contact_us,
        .links = peer->links,
        .dropped = peer->dropped,
        .refused = peer->refused,
        .sent_bytes = peer->sent_bytes,
        .received_bytes = peer->received_bytes,
        .clock = peer->clock,
    };
    memcpy(out->error, peer->error, sizeof(out->error));
    for (int i = 0; i < PEERS_CHANNELS; i++)
        add_channel_status(out, &peer->channels[i], i);
    return true;
}

struct peers_clock peers_clock(const struct peers *peers, uint64_t node)
{
    const struct peer *peer = peers_find(peers, node);
    return peer == NULL ? (struct peers_clock){0} : peer->clock;
}

struct peers_counters peers_counters(const struct peers *peers)
{
    struct peers_counters counters = peers->counters;
    counters.pulses_sent = atomic_load(&peers->pulse.sent);
    return counters;
}

/* ---- functions for simulators, without sockets ---- */

bool peers_wire_handshake(struct peers *dialler, struct peers *acceptor)
{
    struct peer *peer = peers_find(dialler, acceptor->self.node);
    if (peer == NULL)
        return false;
    struct hello hello = {
        .protocol = HELLO_PROTOCOL,
        .cluster_id = dialler->self.cluster_id,
        .from_node = dialler->self.node,
        .from_store = dialler->self.store_id,
        .to_node = acceptor->self.node,
        .to_store = peer->member.store_id,
        .run = dialler->options.run,
        .dial = UINT64_MAX, /* never stale, because the caller decides when there is a link */
    };
    if (hello_check(&hello, &acceptor->self) != HELLO_WELCOME)
        return false;
    enum hello_verdict verdict = handshake_check_dialler(acceptor, &hello, &dialler->view);
    struct hello challenge = {.from_node = acceptor->self.node,
                              .from_store = acceptor->self.store_id};
    handshake_store_view(dialler, &challenge, verdict, &acceptor->view);
    bool is_welcome = verdict == HELLO_WELCOME;
    if (is_welcome) {
        peer->wire_store_id = acceptor->self.store_id;
        peers_find(acceptor, dialler->self.node)->wire_store_id = dialler->self.store_id;
    }
    return is_welcome;
}

void peers_wire_open_link(struct peers *peers, uint64_t node, enum peers_channel channel,
                          uint64_t incarnation)
{
    ASSERT(peers->loop == NULL);
    struct peer *peer = peers_find(peers, node);
    ASSERT(peer != NULL && incarnation > 0);
    struct link *link = link_new(NULL, -1, 0, LINK_GREETING);
    link->node = node;
    link->channel = channel;
    link->cluster_id = peers->self.cluster_id;
    link->store_id = peer->wire_store_id != 0 ? peer->wire_store_id : peer->member.store_id;
    peers->links_made = incarnation - 1;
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

/* Creates and frees struct peers, and reports the status of the peers for INFO. */
#include "raft/peers/peers.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/util/mem.h"
#include "raft/peers/internal.h"

/* ---- creating and freeing struct peers ---- */

static void check_options(const struct peers_options *options)
{
    ASSERT(options->node != 0 && options->store_id != 0 && options->incarnation != 0);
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
    if (options->has_thread && !keepalive_start(&peers->keepalive)) {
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
    peers->self = (struct hello_self){
        options->cluster_id,
        options->node,
        options->store_id,
        options->refuses_formation,
        {version_max(options->required_version, VERSION_OLDEST), VERSION_NEWEST},
        options->epoch};
    peers->now.boot_us = boot_us;
    list_init(&peers->resolutions);
    peers->rpc = rpc_new(peers_rpc_wire(peers), options->log);
    keepalive_init(&peers->keepalive, options->tick_us, options->busy_max_us, boot_us);
    *out = peers;
    if (options->loop == NULL || open_network(peers, error))
        return true;
    peers_close(peers);
    *out = NULL;
    return false;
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
    peers_free_all(peers);
    for (size_t i = 0; i < peers->view_count; i++)
        mem_free(peers->views[i]);
    free_resolutions(peers);
    keepalive_fini(&peers->keepalive);
    tls_free(peers->tls);
    message_scratch_free(&peers->scratch);
    peers_release_large_entry(peers);
    buf_free(&peers->secret);
    rpc_free(peers->rpc);
    mem_free(peers);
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
    out->serial[at] = link->serial;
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
    counters.messages_malformed = rpc_count_malformed(peers->rpc);
    counters.keepalives_sent = atomic_load(&peers->keepalive.sent);
    return counters;
}

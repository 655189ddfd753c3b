/* The start and the end of the link of a channel: replaces older links, resets what belonged to a
 * link, logs its end, and schedules the next dial. */
#include <stdio.h>

#include "raft/peers/internal.h"

/* ---- logging ---- */

/* Returns whether an error that may repeat should be logged now. If so, sets *logged_us to the
 * current time. */
bool peers_is_log_message_due(const struct peers *peers, uint64_t *logged_us)
{
    uint64_t now_us = peers->now.boot_us;
    if (*logged_us != 0 && now_us - *logged_us < LOG_INTERVAL_US)
        return false;
    *logged_us = now_us > 0 ? now_us : 1;
    return true;
}

/* Returns whether the refusal is part of normal operation: one of the two nodes dials again and
 * succeeds. */
bool link_is_routine_refusal(const struct link *link)
{
    bool is_refusal = link->reason == LINK_REFUSED || link->reason == LINK_REFUSED_BY_PEER;
    return is_refusal && (link->verdict == HELLO_DIAL_REQUEST || link->verdict == HELLO_RETRY ||
                          link->verdict == HELLO_INTRODUCED);
}

/* Returns whether the refusal only shows that a node is not added to its cluster yet. Such a node
 * logs by itself what it waits for. */
bool link_is_refusal_of_waiting_node(const struct link *link)
{
    return link->verdict == HELLO_AWAITS_CLUSTER ||
           (link->verdict == HELLO_NOT_A_MEMBER && link->is_application);
}

/* Returns whether the link ended because of an error, and not because a newer link replaced it or
 * this node closed it. */
static bool has_failed(const struct link *link)
{
    return link->reason != LINK_SUPERSEDED && link->reason != LINK_DROPPED &&
           !link_is_routine_refusal(link);
}

static void log_closed_link(struct peers *peers, struct peer *peer, const struct link *link)
{
    bool is_loss = link->state == LINK_UP && link->channel == PEERS_CONTROL;
    bool is_warning = has_failed(link) && !link_is_refusal_of_waiting_node(link);
    struct buf why = {0};
    if (link->state == LINK_UP && peers->self.cluster_id == 0)
        return; /* Both ends renew these links regularly (seeds.c). */
    link_append_reason(link, &why);
    if (has_failed(link))
        (void)snprintf(peer->error, sizeof(peer->error), "%.*s", (int)why.size,
                       (const char *)why.data);
    if (link->reason == LINK_DEAD)
        log_write_limited(peers->log, peers->now.boot_us, LOG_LEVEL_WARNING,
                          "Node %llu at %.100s:%u: %s connection lost: %.*s. Connecting again",
                          (unsigned long long)peer->member.node, peer->member.host,
                          peer->member.port, peers_channel_name(link->channel), (int)why.size,
                          (const char *)why.data);
    else if (is_loss || (has_failed(link) && !peer_is_seed(peer) &&
                         peers_is_log_message_due(peers, &peer->logged_us)))
        log_write(peers->log, is_warning ? LOG_LEVEL_WARNING : LOG_LEVEL_NOTICE,
                  "Node %llu at %.100s:%u: %s: %.*s", (unsigned long long)peer->member.node,
                  peer->member.host, peer->member.port, is_loss ? "link lost" : "no link",
                  (int)why.size, (const char *)why.data);
    buf_free(&why);
}

/* ---- start and end of a link ---- */

static void start_control_link(struct peers *peers, struct peer *peer, struct link *link)
{
    bool is_renewal = peers->self.cluster_id == 0 && peer->contact_us != 0;
    keepalive_add_link(&peers->keepalive, link);
    peer->contact_us = peers->now.boot_us;
    peer->heartbeat_due = true;
    peer->error[0] = 0;
    peers_dial_now(peers, peer); /* The peer is back, so the other channels need not wait. */
    log_write(peers->log, is_renewal ? LOG_LEVEL_VERBOSE : LOG_LEVEL_NOTICE,
              "Node %llu: link established", (unsigned long long)peer->member.node);
}

void peers_activate_link(struct peers *peers, struct peer *peer, struct link *link)
{
    struct channel *channel = &peer->channels[link->channel];
    if (channel->link != NULL && channel->link != link) {
        link_fail(channel->link, LINK_SUPERSEDED, NULL);
        peers_close_link(peers, peer, link->channel);
    }
    link->state = LINK_UP;
    link->serial = ++peers->links_made;
    link->up_us = peers->now.boot_us;
    channel->link = link;
    channel->incarnation = link->incarnation;
    channel->dialled = link->dial;
    channel->up_due = true;
    peer->links++;
    watch_note_input(peers, peer, link);
    if (link->channel == PEERS_CONTROL)
        start_control_link(peers, peer, link);
    link_write(link);
}

/* Sets the time of the next dial. The delay doubles with each failure. Its random part spreads the
 * dials of nodes that lost their links at the same moment. */
void peers_schedule_dial(struct peers *peers, const struct peer *peer, struct channel *channel)
{
    uint64_t least_us = peers_is_dialler(peers, peer) ? DIAL_MIN_US : DIAL_REQUEST_US;
    uint64_t most_us = least_us << channel->failures;
    if (most_us >= DIAL_MAX_US)
        most_us = DIAL_MAX_US;
    else
        channel->failures++;
    channel->dial_at_us = peers->now.boot_us + prng_between(&peers->prng, most_us / 2, most_us);
}

void peers_dial_now(struct peers *peers, struct peer *peer)
{
    for (int i = 0; i < PEERS_CHANNELS; i++) {
        if (peer->channels[i].link == NULL)
            peer->channels[i].dial_at_us = peers->now.boot_us;
    }
}

static void reset_control_channel(struct peer *peer)
{
    buf_clear(&peer->heartbeats);
    buf_clear(&peer->answers);
    peer->heartbeat_count = peer->answer_count = peer->batch_left = 0;
    peer->heartbeat_due = peer->answer_due = false;
}

/* Adds the bytes and errors of a link to the counters of the peer, because the link is freed. */
static void add_link_to_counters(struct peers *peers, struct peer *peer, const struct link *link)
{
    bool is_violation = link->reason == LINK_BAD_FRAME || link->reason == LINK_BAD_CONTENT ||
                        link->reason == LINK_LIMIT_EXCEEDED;
    bool is_refused = (link->reason == LINK_REFUSED || link->reason == LINK_REFUSED_BY_PEER ||
                       link->reason == LINK_TLS) &&
                      !link_is_routine_refusal(link) && !link_is_refusal_of_waiting_node(link);
    peers->counters.frames_refused += is_violation;
    peer->refused += is_violation || is_refused;
    peer->sent_bytes += link->sent_bytes;
    peer->received_bytes += link->received_bytes;
}

void peers_close_link(struct peers *peers, struct peer *peer, enum peers_channel at)
{
    struct channel *channel = &peer->channels[at];
    struct link *link = channel->link;
    ASSERT(link != NULL && link->reason != LINK_OK);
    if (link->mutex != NULL)
        keepalive_remove_link(&peers->keepalive, link);
    channel->link = NULL;
    channel->down_due |= channel->is_announced;
    channel->is_announced = channel->up_due = false;
    if (link->state == LINK_UP) {
        if (at == PEERS_CONTROL)
            reset_control_channel(peer);
        peer_reset_calls(peer, at);
        watch_note_closed_link(peers, peer, at, has_failed(link));
        if (peers->now.boot_us - link->up_us >= STEADY_US)
            channel->failures = 0;
    }
    add_link_to_counters(peers, peer, link);
    log_closed_link(peers, peer, link);
    if (at == PEERS_CONTROL && link->state != LINK_UP && has_failed(link))
        claims_note_failed_dial(peers, peer);
    peers_schedule_dial(peers, peer, channel);
    link_free(link);
}

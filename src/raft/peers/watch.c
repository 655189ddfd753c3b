/* Finds connections that are dead. A firewall, a NAT or a broken path can drop the packets of one
 * TCP connection, in one direction or in both, and the kernel would report that only after a
 * minute. So every link has regular traffic in both directions: heartbeats on the control channel,
 * and no-op frames on the others. The receiver distinguishes three cases:
 *
 *   all links are silent        the peer is down or cut off: all links are closed
 *   only keepalives arrive      the peer's loop executes a long command: nothing is closed
 *   only some links are silent  these links are closed and dialled again
 *
 * A channel counts as dead if its link cannot be replaced, or fails again and again, while other
 * channels work. raft/health/ then moves the leaderships to a node that has all its connections.
 *
 * Silence is counted in ticks, so the time in which this node itself was frozen does not count. */
#include "raft/peers/internal.h"

enum {
    NOOP_TICKS = 4,
    LATE_TICKS = NOOP_TICKS + 3, /* after this silence, a no-op frame is late */
    /* A peer may send on another link just before its no-op frames are due, and then execute a long
     * command. It counts as running for LATE_TICKS more, so only a longer silence is suspicious. */
    SUSPECT_TICKS = 2 * LATE_TICKS,
    SILENT_TICKS_MIN = 20,
    REPLACE_TICKS = 20, /* a failed link must be replaced within this time */
    /* The first links to a peer may come up one handshake timeout after each other. */
    FIRST_LINK_TICKS = 80,
    UNSTEADY_US = 10000000, /* a channel whose link fails twice within this time is dead */
};

const char *peers_channel_name(enum peers_channel channel)
{
    static const char *const names[PEERS_CHANNELS] = {"control", "append", "forward", "bulk"};
    ASSERT(channel < PEERS_CHANNELS);
    return names[channel];
}

void watch_note_input(const struct peers *peers, struct peer *peer, struct link *link)
{
    link->silent_ticks = 0;
    peer->watch.input_us = peers->now.boot_us;
    if (link->channel != PEERS_CONTROL)
        peer->watch.turn_us = peers->now.boot_us;
}

void watch_note_closed_link(const struct peers *peers, struct peer *peer, enum peers_channel at,
                            bool has_failed)
{
    struct channel_watch *watch = &peer->watch.channels[at];
    if (has_failed) {
        watch->failed_us[1] = watch->failed_us[0];
        watch->failed_us[0] = peers->now.boot_us;
    }
    for (int channel = 0; channel < PEERS_CHANNELS; channel++) {
        if (peer_active_link(peer, (enum peers_channel)channel) != NULL)
            return;
    }
    /* The failure of the whole peer is no failure of a channel. */
    peer->watch = (struct peer_watch){0};
}

/* A link with unsent bytes needs no no-op frame. The frame is written at once, because the rest of
 * the turn may take long. */
static void send_noop(struct peers *peers, struct link *link)
{
    if (link->channel == PEERS_CONTROL || link_unsent_bytes(link) > 0)
        return;
    put_u8(link_begin_frame(link), 0);
    link_end_frame(link, FRAME_NOOP);
    peers->counters.frames_out++;
    link_write(link);
}

/* is_peer_active: the loop of the peer has sent something recently, so the link should not be
 * silent. */
static void watch_link(struct peers *peers, const struct peer *peer, struct link *link,
                       bool is_peer_active, bool is_noop_due)
{
    const struct peers_options *options = &peers->options;
    uint64_t silent_max = options->silent_us / options->tick_us * 2 / 3;
    link->silent_ticks += is_peer_active;
    if (peers->now.boot_us - peer->watch.input_us >= options->silent_us)
        link_fail(link, LINK_SILENT, NULL);
    else if (link->silent_ticks >= silent_max && link->silent_ticks >= SILENT_TICKS_MIN)
        link_fail(link, LINK_DEAD, NULL);
    else if (is_noop_due)
        send_noop(peers, link);
}

static void judge_channel(const struct peers *peers, struct channel_watch *watch, bool is_linked,
                          bool is_peer_active)
{
    uint64_t now_us = peers->now.boot_us;
    const uint64_t *failed_us = watch->failed_us;
    watch->missing_ticks = is_linked ? 0 : watch->missing_ticks + is_peer_active;
    bool is_missing =
        watch->missing_ticks >= (failed_us[0] != 0 ? REPLACE_TICKS : FIRST_LINK_TICKS);
    bool is_unsteady = failed_us[1] != 0 && now_us - failed_us[1] < UNSTEADY_US;
    if (!is_missing && !is_unsteady)
        watch->dead_us = 0;
    else if (watch->dead_us == 0)
        watch->dead_us = now_us;
}

/* No-op frames follow the clock, not the number of ticks: a node with long turns has few ticks. */
static bool take_due_noop(const struct peers *peers, struct peer *peer)
{
    uint64_t period = peers->now.boot_us / (NOOP_TICKS * peers->options.tick_us);
    bool is_due = period != peer->watch.noop_period;
    peer->watch.noop_period = period;
    return is_due;
}

/* Simulators have no sockets, and close links themselves. */
void watch_peer(struct peers *peers, struct peer *peer)
{
    if (peers->loop == NULL)
        return;
    uint64_t turn_us = peer->watch.turn_us;
    bool is_peer_active =
        turn_us != 0 && peers->now.boot_us - turn_us < LATE_TICKS * peers->options.tick_us;
    bool is_noop_due = take_due_noop(peers, peer);
    for (int channel = 0; channel < PEERS_CHANNELS; channel++) {
        struct link *link = peer_active_link(peer, (enum peers_channel)channel);
        if (link != NULL)
            watch_link(peers, peer, link, is_peer_active, is_noop_due);
        judge_channel(peers, &peer->watch.channels[channel], link != NULL, is_peer_active);
    }
}

uint64_t peers_dead_since_us(const struct peers *peers, uint64_t node, enum peers_channel channel)
{
    const struct peer *peer = peers_find(peers, node);
    return peer == NULL ? 0 : peer->watch.channels[channel].dead_us;
}

bool peers_is_silent(const struct peers *peers, uint64_t node, enum peers_channel channel)
{
    const struct peer *peer = peers_find(peers, node);
    const struct link *link = peer == NULL ? NULL : peer_active_link(peer, channel);
    return link != NULL && link->silent_ticks > SUSPECT_TICKS;
}

/* ---- progress of large entries ---- */

bool peers_is_receiving_large_entry(const struct peers *peers, uint64_t node)
{
    const struct peer *peer = peers_find(peers, node);
    const struct link *link = peer == NULL ? NULL : peer_active_link(peer, PEERS_APPEND);
    return link != NULL && link->parts_in.payload != NULL && link->silent_ticks <= SUSPECT_TICKS;
}

uint64_t peers_count_delivered_entry_bytes(struct peers *peers)
{
    for (size_t i = 0; i < peers->peer_count; i++) {
        struct link *link = peer_active_link(peers->peers[i], PEERS_APPEND);
        if (link == NULL)
            continue;
        (void)link_has_delivered(link, link->sent_bytes); /* updates delivered_bytes */
        peers->delivered_entry_bytes += link->delivered_bytes - link->counted_bytes;
        link->counted_bytes = link->delivered_bytes;
    }
    return peers->delivered_entry_bytes;
}

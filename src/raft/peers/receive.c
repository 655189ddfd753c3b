/* Decodes received frames, and returns their content to the caller of peers_next_input, one input
 * at a time. The bytes come from another machine (L11): everything is checked, and a violation of
 * the grammar ends the link. */
#include "raft/peers/internal.h"

/* Each new measurement changes the average round-trip time by one eighth of the difference. */
enum { RTT_SHARE = 8 };

/* Decodes the part of a keepalive frame that belongs to the next Raft group. Returns the number of
 * this Raft group. */
static uint64_t decode_next_keepalive(struct peer *peer, struct peers_input *out)
{
    peer->batch_left--;
    out->kind =
        peer->batch_kind == FRAME_KEEPALIVE ? PEERS_IN_KEEPALIVE : PEERS_IN_KEEPALIVE_ANSWER;
    out->keepalive.group = read_u32(&peer->batch);
    out->keepalive.term = read_u64(&peer->batch);
    return out->keepalive.group;
}

static enum input_result decode_message(struct peers *peers, struct peer *peer,
                                        struct fields *fields, struct peers_input *out)
{
    struct message_in in;
    if (!message_decode(fields, &peers->scratch, &in))
        return INPUT_INVALID;
    out->kind = PEERS_IN_MESSAGE;
    out->raft.group = in.group;
    out->raft.message = in.message;
    out->raft.message.from = peer->member.node;
    out->raft.message.to = peers->self.node;
    out->raft.entries = in.entries;
    return INPUT_READY;
}

/* ---- frames with several messages (batches) ---- */

/* Decodes the next message of the current batch. */
static enum input_result decode_next_in_batch(struct peers *peers, struct peer *peer,
                                              struct peers_input *out)
{
    enum input_result result = INPUT_READY;
    if (peer->batch_kind == FRAME_KEEPALIVE || peer->batch_kind == FRAME_KEEPALIVE_ANSWER) {
        if (decode_next_keepalive(peer, out) >= PEERS_GROUPS_MAX)
            result = INPUT_INVALID;
    } else {
        peer->batch_left--;
        result = decode_message(peers, peer, &peer->batch, out);
        enum raft_message_kind due =
            peer->batch_kind == FRAME_HEARTBEATS ? RAFT_HEARTBEAT : RAFT_HEARTBEAT_ANSWER;
        if (result == INPUT_READY && out->raft.message.kind != due)
            result = INPUT_INVALID;
    }
    if (peer->batch_left == 0 && !fields_are_complete(&peer->batch))
        result = INPUT_INVALID;
    return result;
}

static enum input_result decode_first_in_batch(struct peers *peers, struct peer *peer,
                                               enum frame_kind kind, struct fields *fields,
                                               struct peers_input *out)
{
    uint32_t count = read_u32(fields);
    if (fields->is_short || count > PEERS_GROUPS_MAX)
        return INPUT_INVALID;
    if (count == 0)
        return fields_are_complete(fields) ? INPUT_NONE : INPUT_INVALID;
    peer->batch_kind = kind;
    peer->batch = *fields;
    peer->batch_left = count;
    return decode_next_in_batch(peers, peer, out);
}

static void store_peer_clock(struct peers *peers, struct peer *peer, uint64_t wall_us)
{
    peer->clock = (struct peers_clock){.wall_us = wall_us, .boot_us = peers->now.boot_us};
}

static enum input_result receive_heartbeats(struct peers *peers, struct peer *peer,
                                            struct fields *fields, struct peers_input *out)
{
    store_peer_clock(peers, peer, read_u64(fields));
    peer->echo_us = read_u64(fields);
    peer->echo_at_us = peers->now.boot_us;
    peer->answer_due = true;
    peer->watch.turn_us = peers->now.boot_us;
    return decode_first_in_batch(peers, peer, FRAME_HEARTBEATS, fields, out);
}

/* Updates the average round-trip time. echo_us is the local time when this node sent the heartbeat.
 * held_us is how long the peer waited before it answered. */
static void update_rtt(struct peers *peers, struct peer *peer, uint64_t echo_us, uint64_t held_us)
{
    uint64_t now_us = peers->now.boot_us;
    if (echo_us == 0 || echo_us > now_us || held_us > now_us - echo_us)
        return;
    uint64_t rtt_us = now_us - echo_us - held_us;
    if (rtt_us == 0)
        rtt_us = 1;
    peer->rtt_us =
        peer->rtt_us == 0 ? rtt_us : peer->rtt_us - peer->rtt_us / RTT_SHARE + rtt_us / RTT_SHARE;
}

static enum input_result receive_heartbeat_answers(struct peers *peers, struct peer *peer,
                                                   struct fields *fields, struct peers_input *out)
{
    store_peer_clock(peers, peer, read_u64(fields));
    uint64_t echo_us = read_u64(fields);
    uint64_t held_us = read_u64(fields);
    if (!fields->is_short)
        update_rtt(peers, peer, echo_us, held_us);
    return decode_first_in_batch(peers, peer, FRAME_HEARTBEAT_ANSWERS, fields, out);
}

/* A keepalive is answered with its own content. The answers prove to the busy leader that it has
 * kept contact with a quorum. */
static enum input_result receive_keepalive(struct peers *peers, struct peer *peer,
                                           struct link *link, const struct frame *frame,
                                           struct peers_input *out)
{
    struct fields fields = fields_of(frame->payload);
    size_t size = FRAME_HEADER_SIZE + frame->payload.size;
    bool answers = frame->kind == FRAME_KEEPALIVE && frame->payload.size > sizeof(uint32_t);
    if (answers && link_has_room(link, size, PEERS_CONTROL_QUEUE_MAX)) {
        buf_append(link_begin_frame(link), frame->payload);
        link_end_frame(link, FRAME_KEEPALIVE_ANSWER);
        peers->counters.frames_out++;
    }
    return decode_first_in_batch(peers, peer, (enum frame_kind)frame->kind, &fields, out);
}

/* ---- processing one frame ---- */

static enum input_result receive_message(struct peers *peers, struct peer *peer,
                                         const struct frame *frame, struct peers_input *out)
{
    struct fields fields = fields_of(frame->payload);
    enum input_result result = decode_message(peers, peer, &fields, out);
    bool is_append = out->raft.message.kind == RAFT_APPEND;
    if (result != INPUT_READY || !fields_are_complete(&fields) ||
        is_append != (frame->kind == FRAME_APPEND))
        return INPUT_INVALID;
    return INPUT_READY;
}

static enum input_result receive_notice(struct fields *fields, struct peers_input *out)
{
    out->kind = PEERS_IN_NOTICE;
    out->notice.incarnation = read_u64(fields);
    out->notice.number = read_u64(fields);
    out->notice.kind = read_u8(fields);
    return fields_are_complete(fields) ? INPUT_READY : INPUT_INVALID;
}

static enum input_result receive_large_append(struct link *link, const struct frame *frame)
{
    struct fields fields = fields_of(frame->payload);
    return entry_parts_begin(&link->parts_in, &fields) ? INPUT_NONE : INPUT_INVALID;
}

/* The last part completes the message that receive_large_append has begun. */
static enum input_result receive_entry_part(struct peers *peers, struct peer *peer,
                                            struct link *link, const struct frame *frame,
                                            struct peers_input *out)
{
    struct entry_parts_in *parts = &link->parts_in;
    if (!entry_parts_add(parts, frame->payload))
        return INPUT_INVALID;
    struct entry *entry = entry_parts_take(parts);
    if (entry == NULL)
        return INPUT_NONE;
    ASSERT(peers->large.entry == NULL);
    peers->large = (struct entry_view){.term = parts->term,
                                       .kind = entry->kind,
                                       .payload = bytes_of(entry->payload, entry->size),
                                       .entry = entry};
    out->kind = PEERS_IN_MESSAGE;
    out->raft.group = parts->message.group;
    out->raft.message = parts->message.message;
    out->raft.message.from = peer->member.node;
    out->raft.message.to = peers->self.node;
    out->raft.message.append.terms = &peers->large.term;
    out->raft.entries = &peers->large;
    return INPUT_READY;
}

static enum input_result receive_frame(struct peers *peers, struct peer *peer, struct link *link,
                                       const struct frame *frame, struct peers_input *out)
{
    struct fields fields = fields_of(frame->payload);
    switch ((enum frame_kind)frame->kind) {
    case FRAME_HEARTBEATS:
        return receive_heartbeats(peers, peer, &fields, out);
    case FRAME_HEARTBEAT_ANSWERS:
        return receive_heartbeat_answers(peers, peer, &fields, out);
    case FRAME_KEEPALIVE:
    case FRAME_KEEPALIVE_ANSWER:
        return receive_keepalive(peers, peer, link, frame, out);
    case FRAME_NOTICE:
        return receive_notice(&fields, out);
    case FRAME_MESSAGE:
    case FRAME_APPEND:
        return receive_message(peers, peer, frame, out);
    case FRAME_APPEND_LARGE:
        return receive_large_append(link, frame);
    case FRAME_ENTRY_PART:
        return receive_entry_part(peers, peer, link, frame, out);
    case FRAME_REQUEST:
    case FRAME_ANSWER:
        return peer_receive_call(peer, link, frame, out);
    case FRAME_STREAM_OPEN:
    case FRAME_STREAM_CHUNK:
    case FRAME_STREAM_END:
    case FRAME_STREAM_STOP:
    case FRAME_STREAM_CREDIT:
        return peer_receive_stream(peer, link, frame, out);
    case FRAME_NOOP:
        return frame->payload.size == 1 && frame->payload.data[0] == 0 ? INPUT_NONE : INPUT_INVALID;
    case FRAME_HELLO:
    case FRAME_CHALLENGE:
    case FRAME_PROOF:
    case FRAME_VERDICT:
    case FRAME_REFUSE:
        break;
    }
    return INPUT_INVALID;
}

static bool next_link_input(struct peers *peers, struct peer *peer, struct link *link,
                            struct peers_input *out)
{
    struct frame frame;
    for (;;) {
        enum input_result result;
        if (link->channel == PEERS_CONTROL && peer->batch_left > 0 && link->reason == LINK_OK) {
            result = decode_next_in_batch(peers, peer, out);
        } else if (link_next_frame(link, &frame)) {
            peers->counters.frames_in++;
            result = receive_frame(peers, peer, link, &frame, out);
        } else {
            return false;
        }
        if (result == INPUT_READY)
            return true;
        if (result == INPUT_INVALID)
            link_fail(link, LINK_BAD_CONTENT, NULL);
    }
}

/* ---- the next input of all channels ---- */

void peers_release_large_entry(struct peers *peers)
{
    entry_release(peers->large.entry);
    peers->large = (struct entry_view){0};
}

static void fill_link_event(struct peers_input *out, enum peers_input_kind kind,
                            enum peers_channel channel, const struct link *link)
{
    out->kind = kind;
    out->link.channel = channel;
    if (link == NULL)
        return;
    out->link.serial = link->serial;
    out->link.cluster_id = link->cluster_id;
    out->link.store_id = link->store_id;
}

/* Returns the next input of one channel. Reports the end of a link before the start of the next
 * one, and the start of a link before its messages. */
static bool next_channel_input(struct peers *peers, struct peer *peer, enum peers_channel at,
                               struct peers_input *out)
{
    struct channel *channel = &peer->channels[at];
    if (channel->down_due) {
        channel->down_due = false;
        fill_link_event(out, PEERS_IN_LINK_DOWN, at, NULL);
        return true;
    }
    if (at == PEERS_APPEND && peer_has_append_room(peer)) {
        peer->has_refused_entries = peer->has_refused_during_large = false;
        out->kind = PEERS_IN_APPEND_ROOM;
        return true;
    }
    struct link *link = channel->link;
    if (link == NULL || link->state != LINK_UP)
        return false;
    out->store_id = link->store_id;
    if (channel->up_due && link->reason == LINK_OK) {
        channel->up_due = false;
        channel->is_announced = true;
        fill_link_event(out, PEERS_IN_LINK_UP, at, link);
        return true;
    }
    if (!channel->is_announced)
        return false;
    if (at == PEERS_FORWARD && peer_next_postponed_request(peer, link, out))
        return true;
    if (next_link_input(peers, peer, link, out))
        return true;
    if (link->reason == LINK_OK)
        return false;
    channel->is_announced = false;
    fill_link_event(out, PEERS_IN_LINK_DOWN, at, link);
    return true;
}

bool peers_next_input(struct peers *peers, struct peers_input *out)
{
    peers_release_large_entry(peers);
    /* The links of deleted peers come first, because such a node may have a new link already. */
    if (peers->lost_link_count > 0) {
        const struct lost_link *lost = &peers->lost_links[--peers->lost_link_count];
        *out = (struct peers_input){.node = lost->node};
        fill_link_event(out, PEERS_IN_LINK_DOWN, lost->channel, NULL);
        return true;
    }
    while (peers->next_at < peers->peer_count * PEERS_CHANNELS) {
        struct peer *peer = peers->peers[peers->next_at % peers->peer_count];
        *out = (struct peers_input){.node = peer->member.node};
        if (next_channel_input(peers, peer,
                               (enum peers_channel)(peers->next_at / peers->peer_count), out))
            return true;
        peers->next_at++;
    }
    return false;
}

/* Requests with their answers (forward channel), and streams of chunks (bulk channel).
 *
 * Both directions of the forward channel share a connection. Each node always reads it, because two
 * nodes that stop reading until the other one has read would wait for ever. Two rules limit the
 * memory. The sender limits the number and size of its unanswered requests. The receiver postpones
 * requests, but never answers, while it is busy or has many answers to send.
 *
 * On a stream, the receiver gives credit for a number of bytes, so that a slow disk slows down the
 * sender and chunks do not pile up in memory. */
#include "raft/peers/internal.h"

enum {
    /* Size of the fields before the payload: number, request size and kind. */
    CALL_HEAD = 13,
    CREDIT_MIN = PEERS_WINDOW / 4, /* smallest credit that is worth a frame */
    /* If a link has more unsent bytes than this, requests that arrive on it are postponed. */
    POSTPONE_ABOVE = PEERS_FORWARD_QUEUE_MAX / 16,
    /* Answers are held for this many bytes of requests, which is little of the sender's window. */
    HELD_SIZE_MAX = 16 << 10,
};

void peer_reset_calls(struct peer *peer, enum peers_channel channel)
{
    if (channel == PEERS_FORWARD) {
        buf_clear(&peer->requests.postponed);
        peer->requests = (struct peer_requests){.postponed = peer->requests.postponed};
    }
    if (channel == PEERS_BULK)
        peer->streams = (struct peer_streams){0};
}

/* ---- requests: sender ---- */

static void append_request_or_answer(struct buf *out, struct rpc_id id, uint8_t kind,
                                     struct bytes payload)
{
    put_u64(out, id.number);
    put_u32(out, id.size);
    put_u8(out, kind);
    buf_append(out, payload);
}

/* Returns whether another request of `more` bytes would exceed the limits. If no request is
 * unanswered, a request of any size is accepted, because a large one could otherwise never be
 * sent. */
static bool exceeds_request_limits(uint64_t count, uint64_t size, size_t more)
{
    return count >= PEERS_REQUESTS_MAX || (count > 0 && size + more > PEERS_REQUESTS_SIZE_MAX);
}

enum peers_err peers_send_request(struct peers *peers, uint64_t node, uint8_t kind,
                                  struct bytes payload, struct rpc_id *id)
{
    ASSERT(payload.size <= PEERS_REQUEST_MAX);
    struct peer *peer = peers_find(peers, node);
    if (peer == NULL)
        return PEERS_UNKNOWN;
    struct link *link = peer_active_link(peer, PEERS_FORWARD);
    if (link == NULL)
        return PEERS_NOT_LINKED;
    if (exceeds_request_limits(peer->requests.out_count, peer->requests.out_size, payload.size))
        return PEERS_FULL;
    *id = (struct rpc_id){
        .link = link->serial, .number = ++peer->requests.last_sent, .size = (uint32_t)payload.size};
    peer->requests.out_count++;
    peer->requests.out_size += payload.size;
    append_request_or_answer(link_begin_frame(link), *id, kind, payload);
    link_end_frame(link, FRAME_REQUEST);
    peers->has_new_requests = true;
    peers->counters.frames_out++;
    return PEERS_OK;
}

static enum input_result receive_answer(struct peer *peer, struct rpc_id id, uint8_t kind,
                                        struct bytes payload, struct peers_input *out)
{
    bool is_ours = id.number > 0 && id.number <= peer->requests.last_sent &&
                   peer->requests.out_count > 0 && id.size <= peer->requests.out_size;
    if (!is_ours)
        return INPUT_INVALID;
    peer->requests.out_count--;
    peer->requests.out_size -= id.size;
    out->kind = PEERS_IN_ANSWER;
    out->request = (struct rpc_message){peer->member.node, id, kind, payload};
    return INPUT_READY;
}

/* ---- requests: receiver ---- */

bool peer_holds_answers(const struct peer *peer, struct link *link)
{
    return link->channel == PEERS_FORWARD && link->sent_bytes < peer->requests.held_end &&
           link->sent_bytes + link_unsent_bytes(link) == peer->requests.held_end;
}

/* The answer to a batch of router/forward/transport.h only makes room in the window of its sender.
 * A write of its own would wake that node for nothing. */
static bool may_hold_answer(struct peer *peer, struct link *link, struct rpc_id id, uint8_t kind)
{
    if (link_unsent_bytes(link) == 0)
        peer->requests.held_size = 0;
    else if (!peer_holds_answers(peer, link))
        return false;
    peer->requests.held_size += id.size;
    return (kind == RPC_FORWARD || kind == RPC_TXN) && peer->requests.held_size <= HELD_SIZE_MAX;
}

enum peers_err peers_send_answer(struct peers *peers, uint64_t node, struct rpc_id id, uint8_t kind,
                                 struct bytes payload)
{
    ASSERT(payload.size <= PEERS_REQUEST_MAX);
    struct peer *peer = peers_find(peers, node);
    struct link *link = peer == NULL ? NULL : peer_active_link(peer, PEERS_FORWARD);
    if (link == NULL || link->serial != id.link)
        return PEERS_NOT_LINKED;
    ASSERT(id.number > 0 && id.number <= peer->requests.last_received &&
           peer->requests.in_count > 0);
    ASSERT(id.size <= peer->requests.in_size);
    peer->requests.in_count--;
    peer->requests.in_size -= id.size;
    size_t size = FRAME_HEADER_SIZE + CALL_HEAD + payload.size;
    if (!link_has_room(link, size, PEERS_FORWARD_QUEUE_MAX)) {
        /* If the answer were only dropped, the sender of the request would wait for it for ever.
         * When the link is broken, the sender treats the outcome as unknown. */
        link_fail(link, LINK_LIMIT_EXCEEDED, "the other node does not read its answers");
        return PEERS_FULL;
    }
    bool is_held = may_hold_answer(peer, link, id, kind);
    append_request_or_answer(link_begin_frame(link), id, kind, payload);
    link_end_frame(link, FRAME_ANSWER);
    if (is_held)
        peer->requests.held_end = link->sent_bytes + link_unsent_bytes(link);
    peers->counters.frames_out++;
    return PEERS_OK;
}

static bool may_deliver_request(const struct peer *peer, struct link *link)
{
    return peer->requests_delivered < PEERS_REQUESTS_PER_TICK &&
           link_unsent_bytes(link) <= POSTPONE_ABOVE;
}

static enum input_result deliver_request(struct peer *peer, struct rpc_id id, uint8_t kind,
                                         struct bytes payload, struct peers_input *out)
{
    peer->requests_delivered++;
    out->kind = PEERS_IN_REQUEST;
    out->request = (struct rpc_message){peer->member.node, id, kind, payload};
    return INPUT_READY;
}

/* Returns the next postponed request in *out. Returns false if there is none, or if this node is
 * still busy. The fields of the request were checked when it was received. */
bool peer_next_postponed_request(struct peer *peer, struct link *link, struct peers_input *out)
{
    if (peer->requests.postponed_delivered == peer->requests.postponed.size ||
        !may_deliver_request(peer, link))
        return false;
    struct fields fields =
        fields_of(bytes_of(peer->requests.postponed.data + peer->requests.postponed_delivered,
                           peer->requests.postponed.size - peer->requests.postponed_delivered));
    struct rpc_id id = {.link = link->serial, .number = read_u64(&fields)};
    id.size = read_u32(&fields);
    uint8_t kind = read_u8(&fields);
    peer->requests.postponed_delivered += CALL_HEAD + id.size;
    (void)deliver_request(peer, id, kind, read_bytes(&fields, id.size), out);
    return true;
}

bool peer_can_deliver_postponed_request(const struct peer *peer)
{
    struct link *link = peer_active_link(peer, PEERS_FORWARD);
    return peer->requests.postponed_delivered < peer->requests.postponed.size && link != NULL &&
           link_unsent_bytes(link) <= POSTPONE_ABOVE;
}

static void postpone_request(struct peer *peer, struct bytes request)
{
    if (peer->requests.postponed_delivered > 0)
        buf_consume(&peer->requests.postponed, peer->requests.postponed_delivered);
    peer->requests.postponed_delivered = 0;
    buf_append(&peer->requests.postponed, request);
}

static enum input_result receive_request(struct peer *peer, struct link *link, struct rpc_id id,
                                         uint8_t kind, struct bytes whole, struct peers_input *out)
{
    struct bytes payload = bytes_of(whole.data + CALL_HEAD, whole.size - CALL_HEAD);
    if (id.number != peer->requests.last_received + 1 || id.size != payload.size)
        return INPUT_INVALID;
    if (exceeds_request_limits(peer->requests.in_count, peer->requests.in_size, id.size)) {
        link_fail(link, LINK_LIMIT_EXCEEDED, "too many unanswered requests");
        return INPUT_NONE;
    }
    peer->requests.last_received++;
    peer->requests.in_count++;
    peer->requests.in_size += id.size;
    if (may_deliver_request(peer, link) &&
        peer->requests.postponed_delivered == peer->requests.postponed.size)
        return deliver_request(peer, id, kind, payload, out);
    postpone_request(peer, whole);
    return INPUT_NONE;
}

enum input_result peer_receive_call(struct peer *peer, struct link *link, const struct frame *frame,
                                    struct peers_input *out)
{
    struct fields fields = fields_of(frame->payload);
    struct rpc_id id = {.link = link->serial, .number = read_u64(&fields)};
    id.size = read_u32(&fields);
    uint8_t kind = read_u8(&fields);
    if (fields.is_short)
        return INPUT_INVALID;
    if (frame->kind == FRAME_ANSWER)
        return receive_answer(peer, id, kind, fields.rest, out);
    return receive_request(peer, link, id, kind, frame->payload, out);
}

/* ---- requests: the table of their kinds ---- */

static bool send_for_rpc(void *ctx, uint64_t node, uint8_t kind, struct bytes payload)
{
    struct rpc_id id;
    return peers_send_request(ctx, node, kind, payload, &id) == PEERS_OK;
}

static void answer_for_rpc(void *ctx, const struct rpc_message *request, struct bytes payload)
{
    (void)peers_send_answer(ctx, request->node, request->id, request->kind, payload);
}

struct rpc_wire peers_rpc_wire(struct peers *peers)
{
    return (struct rpc_wire){.send = send_for_rpc, .answer = answer_for_rpc, .ctx = peers};
}

struct rpc *peers_rpc(const struct peers *peers)
{
    return peers == NULL ? NULL : peers->rpc;
}

void peers_pass_to_rpc(struct peers *peers, const struct peers_input *input)
{
    bool is_link = input->kind == PEERS_IN_LINK_UP || input->kind == PEERS_IN_LINK_DOWN;
    if (input->kind == PEERS_IN_REQUEST)
        (void)rpc_receive_request(peers->rpc, &input->request, peers->now.boot_us);
    else if (input->kind == PEERS_IN_ANSWER)
        rpc_receive_answer(peers->rpc, &input->request);
    else if (is_link && input->link.channel == PEERS_FORWARD)
        rpc_receive_link(peers->rpc, input->node, input->kind == PEERS_IN_LINK_UP);
}

/* ---- streams: sender ---- */

static struct stream_out *find_outgoing_stream(struct peer *peer, uint64_t stream)
{
    for (int i = 0; i < PEERS_STREAMS_MAX; i++) {
        if (peer->streams.out[i].id == stream)
            return &peer->streams.out[i];
    }
    return NULL;
}

static struct stream_in *find_incoming_stream(struct peer *peer, uint64_t stream)
{
    for (int i = 0; i < PEERS_STREAMS_MAX; i++) {
        if (peer->streams.in[i].id == stream)
            return &peer->streams.in[i];
    }
    return NULL;
}

/* Finds a stream that this node sends, and the link on which it is sent. */
static enum peers_err find_own_stream(const struct peers *peers, uint64_t node, uint64_t stream,
                                      struct link **link, struct stream_out **found)
{
    struct peer *peer = peers_find(peers, node);
    if (peer == NULL || stream == 0)
        return PEERS_UNKNOWN;
    *link = peer_active_link(peer, PEERS_BULK);
    if (*link == NULL)
        return PEERS_NOT_LINKED;
    *found = find_outgoing_stream(peer, stream);
    return *found == NULL ? PEERS_UNKNOWN : PEERS_OK;
}

enum peers_err peers_stream_open(struct peers *peers, uint64_t node, uint32_t group,
                                 struct bytes payload, uint64_t *stream)
{
    ASSERT(payload.size <= PEERS_OPEN_MAX);
    struct peer *peer = peers_find(peers, node);
    if (peer == NULL)
        return PEERS_UNKNOWN;
    struct link *link = peer_active_link(peer, PEERS_BULK);
    if (link == NULL)
        return PEERS_NOT_LINKED;
    struct stream_out *free_slot = find_outgoing_stream(peer, 0);
    if (free_slot == NULL ||
        !link_has_room(link, FRAME_HEADER_SIZE + 12 + payload.size, PEERS_BULK_QUEUE_MAX))
        return PEERS_FULL;
    *free_slot = (struct stream_out){.id = ++peer->streams.last_opened, .credit = PEERS_WINDOW};
    *stream = free_slot->id;
    struct buf *out = link_begin_frame(link);
    put_u64(out, *stream);
    put_u32(out, group);
    buf_append(out, payload);
    link_end_frame(link, FRAME_STREAM_OPEN);
    peers->counters.frames_out++;
    return PEERS_OK;
}

size_t peers_stream_room(const struct peers *peers, uint64_t node, uint64_t stream)
{
    struct link *link;
    struct stream_out *found;
    if (find_own_stream(peers, node, stream, &link, &found) != PEERS_OK)
        return 0;
    size_t queued = link_unsent_bytes(link) + FRAME_HEADER_SIZE + sizeof(uint64_t);
    size_t room = queued < PEERS_BULK_QUEUE_MAX ? PEERS_BULK_QUEUE_MAX - queued : 0;
    room = room < PEERS_CHUNK_MAX ? room : PEERS_CHUNK_MAX;
    return room < found->credit ? room : (size_t)found->credit;
}

enum peers_err peers_stream_send(struct peers *peers, uint64_t node, uint64_t stream,
                                 struct bytes chunk)
{
    struct link *link;
    struct stream_out *found;
    enum peers_err err = find_own_stream(peers, node, stream, &link, &found);
    if (err != PEERS_OK)
        return err;
    ASSERT(chunk.size > 0);
    if (chunk.size > peers_stream_room(peers, node, stream))
        return PEERS_FULL;
    found->credit -= chunk.size;
    struct buf *out = link_begin_frame(link);
    put_u64(out, stream);
    buf_append(out, chunk);
    link_end_frame(link, FRAME_STREAM_CHUNK);
    peers->counters.frames_out++;
    return PEERS_OK;
}

enum peers_err peers_stream_end(struct peers *peers, uint64_t node, uint64_t stream)
{
    struct link *link;
    struct stream_out *found;
    enum peers_err err = find_own_stream(peers, node, stream, &link, &found);
    if (err != PEERS_OK)
        return err;
    *found = (struct stream_out){0};
    put_u64(link_begin_frame(link), stream);
    link_end_frame(link, FRAME_STREAM_END);
    peers->counters.frames_out++;
    return PEERS_OK;
}

/* ---- streams: receiver ---- */

void peers_stream_confirm_bytes(struct peers *peers, uint64_t node, uint64_t stream, size_t size)
{
    struct peer *peer = peers_find(peers, node);
    struct link *link = peer == NULL || stream == 0 ? NULL : peer_active_link(peer, PEERS_BULK);
    struct stream_in *found = link == NULL ? NULL : find_incoming_stream(peer, stream);
    if (found == NULL)
        return;
    found->consumed += size;
    ASSERT(found->allowed + found->consumed <= PEERS_WINDOW);
    if (found->consumed < CREDIT_MIN)
        return;
    struct buf *out = link_begin_frame(link);
    put_u64(out, stream);
    put_u32(out, (uint32_t)found->consumed);
    link_end_frame(link, FRAME_STREAM_CREDIT);
    peers->counters.frames_out++;
    found->allowed += found->consumed;
    found->consumed = 0;
}

void peers_stream_stop(struct peers *peers, uint64_t node, uint64_t stream, bool is_ours)
{
    struct peer *peer = peers_find(peers, node);
    struct link *link = peer == NULL || stream == 0 ? NULL : peer_active_link(peer, PEERS_BULK);
    if (link == NULL)
        return;
    struct stream_out *ours = is_ours ? find_outgoing_stream(peer, stream) : NULL;
    struct stream_in *theirs = is_ours ? NULL : find_incoming_stream(peer, stream);
    bool is_known = is_ours ? ours != NULL : stream <= peer->streams.last_received;
    if (!is_known)
        return;
    if (ours != NULL)
        *ours = (struct stream_out){0};
    if (theirs != NULL)
        *theirs = (struct stream_in){0};
    struct buf *out = link_begin_frame(link);
    put_u64(out, stream);
    put_u8(out, is_ours);
    link_end_frame(link, FRAME_STREAM_STOP);
    peers->counters.frames_out++;
}

static enum input_result receive_stream_open(struct peer *peer, struct link *link, uint64_t stream,
                                             struct fields *fields, struct peers_input *out)
{
    uint32_t group = read_u32(fields);
    struct stream_in *place = find_incoming_stream(peer, 0);
    if (fields->is_short || group >= PEERS_GROUPS_MAX || stream != peer->streams.last_received + 1)
        return INPUT_INVALID;
    if (place == NULL) {
        link_fail(link, LINK_LIMIT_EXCEEDED, "too many streams");
        return INPUT_NONE;
    }
    peer->streams.last_received = stream;
    *place = (struct stream_in){.id = stream, .group = group, .allowed = PEERS_WINDOW};
    out->kind = PEERS_IN_STREAM_OPEN;
    out->stream.group = group;
    out->stream.payload = fields->rest;
    return INPUT_READY;
}

static enum input_result receive_chunk(struct link *link, struct stream_in *found,
                                       struct bytes chunk, struct peers_input *out)
{
    if (chunk.size == 0)
        return INPUT_INVALID;
    if (chunk.size > found->allowed) {
        link_fail(link, LINK_LIMIT_EXCEEDED, "chunks without credit");
        return INPUT_NONE;
    }
    found->allowed -= chunk.size;
    out->kind = PEERS_IN_STREAM_CHUNK;
    out->stream.group = found->group;
    out->stream.payload = chunk;
    return INPUT_READY;
}

static enum input_result end_incoming_stream(struct stream_in *found, enum peers_input_kind kind,
                                             struct peers_input *out)
{
    out->kind = kind;
    out->stream.group = found->group;
    *found = (struct stream_in){0};
    return INPUT_READY;
}

/* Returns the result of a frame for a stream that does not exist. If this node stopped the stream,
 * the peer may have sent the frame before it received the STOP, so the frame is ignored. A number
 * that no stream had is a protocol violation. */
static enum input_result result_of_late_frame(uint64_t stream, uint64_t last)
{
    return stream > 0 && stream <= last ? INPUT_NONE : INPUT_INVALID;
}

static enum input_result receive_credit(struct peer *peer, uint64_t stream, struct fields *fields)
{
    uint32_t size = read_u32(fields);
    if (!fields_are_complete(fields))
        return INPUT_INVALID;
    struct stream_out *found = stream == 0 ? NULL : find_outgoing_stream(peer, stream);
    if (found == NULL)
        return result_of_late_frame(stream, peer->streams.last_opened);
    found->credit += size;
    return found->credit <= PEERS_WINDOW ? INPUT_NONE : INPUT_INVALID;
}

static enum input_result receive_stop(struct peer *peer, uint64_t stream, struct fields *fields,
                                      struct peers_input *out)
{
    uint8_t is_theirs = read_u8(fields);
    if (!fields_are_complete(fields) || is_theirs > 1 || stream == 0)
        return INPUT_INVALID;
    if (is_theirs) {
        struct stream_in *found = find_incoming_stream(peer, stream);
        return found == NULL ? result_of_late_frame(stream, peer->streams.last_received)
                             : end_incoming_stream(found, PEERS_IN_STREAM_STOP, out);
    }
    struct stream_out *found = find_outgoing_stream(peer, stream);
    if (stream > peer->streams.last_opened)
        return INPUT_INVALID;
    /* The receiver may send STOP after the end of the stream, if it could not use what it
     * received. */
    if (found != NULL)
        *found = (struct stream_out){0};
    out->kind = PEERS_IN_STREAM_STOP;
    out->stream.is_ours = true;
    return INPUT_READY;
}

enum input_result peer_receive_stream(struct peer *peer, struct link *link,
                                      const struct frame *frame, struct peers_input *out)
{
    struct fields fields = fields_of(frame->payload);
    uint64_t stream = read_u64(&fields);
    if (fields.is_short || stream == 0)
        return INPUT_INVALID;
    out->stream.stream = stream;
    if (frame->kind == FRAME_STREAM_OPEN)
        return receive_stream_open(peer, link, stream, &fields, out);
    if (frame->kind == FRAME_STREAM_CREDIT)
        return receive_credit(peer, stream, &fields);
    if (frame->kind == FRAME_STREAM_STOP)
        return receive_stop(peer, stream, &fields, out);
    struct stream_in *found = find_incoming_stream(peer, stream);
    if (found == NULL)
        return result_of_late_frame(stream, peer->streams.last_received);
    if (frame->kind == FRAME_STREAM_CHUNK)
        return receive_chunk(link, found, fields.rest, out);
    return fields_are_complete(&fields) ? end_incoming_stream(found, PEERS_IN_STREAM_END, out)
                                        : INPUT_INVALID;
}

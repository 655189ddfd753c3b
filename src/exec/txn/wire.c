#include "exec/txn/wire.h"

#include "base/codec/fields.h"
#include "base/util/mem.h"
#include "router/forward/transport.h"

enum { KEPT_MAX = 1 << 20 }; /* a larger buffer is freed when it is empty */

struct txn_wire {
    uint64_t *causal_us;
    struct rpc *rpc;             /* NULL: there are no other nodes */
    struct transport *transport; /* NULL without `rpc` */
    struct txn_receiver participants, coordinators;
    /* (node:le64 size:le64 message)*, in the order of arrival. The size 0 reports a lost link. */
    struct buf input;
    struct buf delivered;            /* the input that txn_wire_deliver is passing on */
    size_t delivered_size;           /* its bytes that the receivers have got */
    size_t turn_size, turn_size_max; /* of the messages that they have got in this turn */
    bool is_delivering;
    struct buf encoded;
};

struct txn_wire *txn_wire_new(uint64_t *causal_us)
{
    struct txn_wire *wire = mem_zero(sizeof(*wire));
    wire->causal_us = causal_us;
    wire->turn_size_max = SIZE_MAX;
    return wire;
}

void txn_wire_free(struct txn_wire *wire)
{
    if (wire == NULL)
        return;
    transport_free(wire->transport);
    buf_free(&wire->input);
    buf_free(&wire->delivered);
    buf_free(&wire->encoded);
    mem_free(wire);
}

void txn_wire_set_participants(struct txn_wire *wire, struct txn_receiver participants)
{
    wire->participants = participants;
}

void txn_wire_set_coordinators(struct txn_wire *wire, struct txn_receiver coordinators)
{
    wire->coordinators = coordinators;
}

static void empty_buffer(struct buf *buf)
{
    if (buf->capacity > KEPT_MAX)
        buf_free(buf);
    buf_clear(buf);
}

static void exchange_time(struct txn_wire *wire)
{
    *wire->causal_us = transport_exchange_time(wire->transport, *wire->causal_us);
}

/* ---- other nodes ---- */

static void add_input(struct txn_wire *wire, uint64_t node, struct bytes message)
{
    put_u64(&wire->input, node);
    put_u64(&wire->input, message.size);
    buf_append(&wire->input, message);
}

static enum rpc_outcome handle_request(void *ctx, const struct rpc_message *request,
                                       struct buf *answer)
{
    (void)answer;
    struct txn_wire *wire = ctx;
    struct bytes batch = request->payload;
    struct forward_message carrier;
    struct txn_message message;
    enum transport_result result;
    bool is_valid = true;
    while ((result = transport_receive(wire->transport, request->node, &batch, &carrier)) ==
           TRANSPORT_MESSAGE) {
        if (carrier.kind == FORWARD_TXN && txn_message_decode(carrier.payload, &message))
            add_input(wire, request->node, carrier.payload);
        else
            is_valid = false;
    }
    exchange_time(wire);
    is_valid = is_valid && result == TRANSPORT_END;
    return is_valid ? RPC_ANSWERED : RPC_MALFORMED;
}

static void handle_answer(void *ctx, const struct rpc_message *answer)
{
    struct txn_wire *wire = ctx;
    transport_confirm_batch(wire->transport, answer->node, answer->id.size);
}

static void handle_link(void *ctx, uint64_t node, bool is_up)
{
    struct txn_wire *wire = ctx;
    if (is_up) {
        bool is_open = transport_open_link(wire->transport, node);
        ASSERT(is_open); /* TRANSPORT_NODES is larger than RPC_NODES_MAX */
        return;
    }
    transport_close_link(wire->transport, node);
    add_input(wire, node, bytes_of(NULL, 0));
}

void txn_wire_connect(struct txn_wire *wire, struct rpc *rpc)
{
    static const struct rpc_handler handler = {.name = "Transactions",
                                               .on_request = handle_request,
                                               .on_answer = handle_answer,
                                               .on_link = handle_link};
    ASSERT(wire->rpc == NULL && rpc != NULL);
    wire->rpc = rpc;
    wire->transport = transport_new();
    transport_set_rpc_kind(wire->transport, RPC_TXN);
    rpc_register(rpc, RPC_TXN, &handler, wire);
}

void txn_wire_flush(struct txn_wire *wire)
{
    if (wire->rpc == NULL)
        return;
    exchange_time(wire);
    for (size_t i = 0; i < rpc_node_count(wire->rpc); i++)
        transport_send_batches(wire->transport, wire->rpc, rpc_node_at(wire->rpc, i));
}

/* ---- sending and delivering ---- */

static void send_to_this_node(struct txn_wire *wire, const struct txn_message *message)
{
    add_input(wire, TXN_THIS_NODE, bytes_of(NULL, 0));
    size_t begin = wire->input.size;
    txn_message_encode(&wire->input, message);
    put_le64(wire->input.data + begin - sizeof(uint64_t), wire->input.size - begin);
}

bool txn_wire_send(struct txn_wire *wire, uint64_t node, const struct txn_message *message)
{
    ASSERT(message->locks.size + message->payload.size <= TXN_MESSAGE_MAX);
    if (node == TXN_THIS_NODE) {
        send_to_this_node(wire, message);
        return true;
    }
    if (!rpc_is_linked(wire->rpc, node))
        return false;
    txn_message_encode(&wire->encoded, message);
    struct forward_message carrier = {.kind = FORWARD_TXN, .payload = buf_bytes(&wire->encoded)};
    transport_send(wire->transport, node, txn_id_hash(message->id), &carrier);
    empty_buffer(&wire->encoded);
    return true;
}

static void report_lost_link(const struct txn_receiver *receiver, uint64_t node)
{
    if (receiver->on_link_down != NULL)
        receiver->on_link_down(receiver->ctx, node);
}

void txn_wire_note_malformed(struct txn_wire *wire, uint64_t node)
{
    if (node != TXN_THIS_NODE)
        rpc_note_malformed(wire->rpc, RPC_TXN, node);
}

static void deliver_message(struct txn_wire *wire, uint64_t node, struct bytes encoded)
{
    struct txn_message message;
    bool is_valid = txn_message_decode(encoded, &message);
    ASSERT(is_valid); /* handle_request has checked the messages of other nodes. */
    bool is_answer = message.kind == TXN_RESULT || message.kind == TXN_VOTE ||
                     message.kind == TXN_WAKE || message.kind == TXN_SERVED;
    const struct txn_receiver *receiver = is_answer ? &wire->coordinators : &wire->participants;
    if (receiver->on_message != NULL && !receiver->on_message(receiver->ctx, node, &message))
        txn_wire_note_malformed(wire, node);
}

void txn_wire_begin_turn(struct txn_wire *wire, size_t size_max)
{
    wire->turn_size = 0;
    wire->turn_size_max = size_max;
}

/* Returns false if the next message has to wait for another turn. */
static bool deliver_next(struct txn_wire *wire)
{
    struct fields fields = fields_of(buf_bytes_from(&wire->delivered, wire->delivered_size));
    uint64_t node = read_u64(&fields);
    struct bytes encoded = read_bytes(&fields, read_u64(&fields));
    if (wire->turn_size > 0 && wire->turn_size + encoded.size > wire->turn_size_max)
        return false;
    wire->turn_size += encoded.size;
    wire->delivered_size = wire->delivered.size - fields.rest.size;
    if (encoded.size > 0) {
        deliver_message(wire, node, encoded);
    } else {
        report_lost_link(&wire->participants, node);
        report_lost_link(&wire->coordinators, node);
    }
    return true;
}

void txn_wire_deliver(struct txn_wire *wire)
{
    ASSERT(!wire->is_delivering);
    wire->is_delivering = true;
    while (txn_wire_has_input(wire)) {
        if (wire->delivered.size == 0) {
            struct buf empty = wire->delivered;
            wire->delivered = wire->input;
            wire->input = empty;
        }
        if (!deliver_next(wire))
            break;
        if (wire->delivered_size == wire->delivered.size) {
            empty_buffer(&wire->delivered);
            wire->delivered_size = 0;
        }
    }
    wire->is_delivering = false;
}

bool txn_wire_has_input(const struct txn_wire *wire)
{
    return wire->input.size > 0 || wire->delivered.size > 0;
}

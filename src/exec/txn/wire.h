/* Carries the messages of transactions between nodes, and from a node to itself. It is a second
 * instance of router/forward/transport.h, for RPC_TXN. So large messages are divided, and the
 * receiver of a message has at least the causal time that its sender had (L15).
 *
 * The messages of one attempt to one node arrive in order, unless the link is lost. */
#pragma once

#include "exec/txn/message.h"
#include "raft/rpc/rpc.h"

/* The coordinators or the parts of this node. */
struct txn_receiver {
    /* The message is valid until the function returns. Returns false if it is malformed (L11). */
    bool (*on_message)(void *ctx, uint64_t node, const struct txn_message *message);
    /* The messages that were under way to the node, or from it, are lost. */
    void (*on_link_down)(void *ctx, uint64_t node);
    void *ctx;
};

struct txn_wire;

enum { TXN_COPIED_BYTES_PER_WORK = 1024 }; /* for the unit of call_expect_work */

/* `causal_us` points to the causal time of the node, which the wire reads and raises. */
struct txn_wire *txn_wire_new(uint64_t *causal_us);
void txn_wire_free(struct txn_wire *wire); /* NULL is legal */

/* The coordinators receive RESULT, VOTE, WAKE and SERVED, and the participants all other kinds. */
void txn_wire_set_participants(struct txn_wire *wire, struct txn_receiver participants);
void txn_wire_set_coordinators(struct txn_wire *wire, struct txn_receiver coordinators);

/* To be called at most once. Until then, only this node can be reached. Borrows `rpc`. */
void txn_wire_connect(struct txn_wire *wire, struct rpc *rpc);

/* Stands for this node as a sender and as a receiver. No member has this id. */
#define TXN_THIS_NODE UINT64_MAX

/* Queues a copy of the message. Returns false if the node is not linked, or if its program is too
 * old. Never calls a receiver. REQUIRES: the message fits TXN_MESSAGE_MAX. */
bool txn_wire_send(struct txn_wire *wire, uint64_t node, const struct txn_message *message);

/* Counts and logs a message of the node that has turned out to be malformed (L11). The wire does
 * this itself if on_message returns false. */
void txn_wire_note_malformed(struct txn_wire *wire, uint64_t node);

/* Limits the bytes of the messages that this turn delivers, except for the first one. Each large
 * message causes several copies, and one node would otherwise make all of them in one turn. */
void txn_wire_begin_turn(struct txn_wire *wire, size_t size_max);

/* Passes the received messages and the lost links to the receivers, in their order. So receivers
 * run at one known place of the turn, after the clock was read (L9). Includes the messages that
 * this node sends to itself meanwhile. No receiver may call this function. */
void txn_wire_deliver(struct txn_wire *wire);
bool txn_wire_has_input(const struct txn_wire *wire);

/* Sends the queued messages to the other nodes, as far as the windows of the links allow. */
void txn_wire_flush(struct txn_wire *wire);

/* The table of requests of one node, without links. What the node sends is kept until the test
 * moves it to another box. */
#pragma once

#include "raft/rpc/rpc.h"

enum { RPC_BOX_NODES = 4 }; /* node ids are below this number */

struct rpc_box {
    struct rpc *rpc;
    struct log log;
    bool is_full;                   /* the wire refuses all requests */
    struct buf sent[RPC_BOX_NODES]; /* the wire takes one request for each node at a time */
    uint8_t kinds[RPC_BOX_NODES];
    struct buf answer; /* the last answer of this node */
    size_t answer_count;
};

static inline bool rpc_box_send(void *ctx, uint64_t node, uint8_t kind, struct bytes payload)
{
    struct rpc_box *box = ctx;
    ASSERT(node < RPC_BOX_NODES && payload.size > 0);
    if (box->is_full || box->sent[node].size > 0)
        return false;
    buf_append(&box->sent[node], payload);
    box->kinds[node] = kind;
    return true;
}

static inline void rpc_box_answer(void *ctx, const struct rpc_message *request,
                                  struct bytes payload)
{
    struct rpc_box *box = ctx;
    (void)request;
    buf_clear(&box->answer);
    buf_append(&box->answer, payload);
    box->answer_count++;
}

static inline void rpc_box_init(struct rpc_box *box)
{
    *box = (struct rpc_box){0};
    bool is_open = log_init(&box->log, LOG_LEVEL_NOTHING, NULL);
    ASSERT(is_open);
    box->rpc = rpc_new((struct rpc_wire){rpc_box_send, rpc_box_answer, box}, &box->log);
}

static inline void rpc_box_fini(struct rpc_box *box)
{
    rpc_free(box->rpc);
    for (size_t i = 0; i < RPC_BOX_NODES; i++)
        buf_free(&box->sent[i]);
    buf_free(&box->answer);
    log_fini(&box->log);
}

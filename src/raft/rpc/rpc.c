#include "raft/rpc/rpc.h"

#include "base/util/assert.h"
#include "base/util/mem.h"

enum { KINDS = UINT8_MAX + 1 }; /* so every received kind is a valid index */

struct registration {
    const struct rpc_handler *handler; /* NULL: the kind is not registered */
    void *ctx;
};

struct rpc {
    struct rpc_wire wire;
    struct log *log;
    uint64_t nodes[RPC_NODES_MAX];
    size_t node_count;
    uint64_t malformed_count;
    uint64_t received_us; /* of the last request, since boot */
    struct registration kinds[KINDS];
};

struct rpc *rpc_new(struct rpc_wire wire, struct log *log)
{
    struct rpc *rpc = mem_zero(sizeof(*rpc));
    rpc->wire = wire;
    rpc->log = log;
    return rpc;
}

void rpc_free(struct rpc *rpc)
{
    mem_free(rpc);
}

void rpc_register(struct rpc *rpc, enum rpc_kind kind, const struct rpc_handler *handler, void *ctx)
{
    if (rpc == NULL)
        return;
    ASSERT((size_t)kind < KINDS && rpc->kinds[kind].handler == NULL);
    rpc->kinds[kind] = (struct registration){handler, ctx};
    for (size_t i = 0; i < rpc->node_count && handler->on_link != NULL; i++)
        handler->on_link(ctx, rpc->nodes[i], true);
}

/* ---- sending ---- */

bool rpc_send(struct rpc *rpc, uint64_t node, enum rpc_kind kind, struct bytes payload)
{
    return rpc != NULL && rpc->wire.send(rpc->wire.ctx, node, (uint8_t)kind, payload);
}

void rpc_answer(struct rpc *rpc, const struct rpc_message *request, struct bytes payload)
{
    rpc->wire.answer(rpc->wire.ctx, request, payload);
}

/* ---- receiving ---- */

void rpc_note_malformed(struct rpc *rpc, enum rpc_kind kind, uint64_t node)
{
    rpc->malformed_count++;
    log_write_limited(rpc->log, rpc->received_us, LOG_LEVEL_WARNING,
                      "%s: ignored malformed messages from node %llu",
                      rpc->kinds[kind].handler->name, (unsigned long long)node);
}

uint64_t rpc_count_malformed(const struct rpc *rpc)
{
    return rpc == NULL ? 0 : rpc->malformed_count;
}

enum rpc_outcome rpc_receive_request(struct rpc *rpc, const struct rpc_message *request,
                                     uint64_t boot_us)
{
    const struct registration *kind = &rpc->kinds[request->kind];
    struct buf answer = {0};
    enum rpc_outcome outcome = RPC_ANSWERED;
    rpc->received_us = boot_us;
    if (kind->handler != NULL)
        outcome = kind->handler->on_request(kind->ctx, request, &answer);
    if (outcome == RPC_MALFORMED)
        rpc_note_malformed(rpc, (enum rpc_kind)request->kind, request->node);
    if (outcome != RPC_DEFERRED)
        rpc_answer(rpc, request, buf_bytes(&answer));
    buf_free(&answer);
    return outcome;
}

void rpc_receive_answer(struct rpc *rpc, const struct rpc_message *answer)
{
    const struct registration *kind = &rpc->kinds[answer->kind];
    if (kind->handler != NULL && kind->handler->on_answer != NULL)
        kind->handler->on_answer(kind->ctx, answer);
}

/* ---- links ---- */

size_t rpc_node_count(const struct rpc *rpc)
{
    return rpc == NULL ? 0 : rpc->node_count;
}

uint64_t rpc_node_at(const struct rpc *rpc, size_t position)
{
    ASSERT(position < rpc_node_count(rpc));
    return rpc->nodes[position];
}

/* Returns the position of the node, or the number of nodes if it is not linked. */
static size_t find_node(const struct rpc *rpc, uint64_t node)
{
    size_t at = 0;
    while (at < rpc->node_count && rpc->nodes[at] != node)
        at++;
    return at;
}

bool rpc_is_linked(const struct rpc *rpc, uint64_t node)
{
    return rpc != NULL && find_node(rpc, node) < rpc->node_count;
}

static void report_link(const struct rpc *rpc, uint64_t node, bool is_up)
{
    for (size_t i = 0; i < KINDS; i++) {
        const struct registration *kind = &rpc->kinds[i];
        if (kind->handler != NULL && kind->handler->on_link != NULL)
            kind->handler->on_link(kind->ctx, node, is_up);
    }
}

void rpc_receive_link(struct rpc *rpc, uint64_t node, bool is_up)
{
    size_t at = find_node(rpc, node);
    if (at < rpc->node_count) {
        rpc->nodes[at] = rpc->nodes[--rpc->node_count];
        report_link(rpc, node, false);
    }
    if (!is_up)
        return;
    ASSERT(rpc->node_count < RPC_NODES_MAX);
    rpc->nodes[rpc->node_count++] = node;
    report_link(rpc, node, true);
}

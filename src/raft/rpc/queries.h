/* A query sends one question to several nodes, and collects their answers. A question is never
 * repeated, and an answer is dropped if its query is freed. The owner of the query decides how long
 * it waits. base/net/PEER.md has the bytes.
 *
 *   query_new -> query_send to some nodes -> query_is_complete? -> query_answer -> query_free */
#pragma once

#include "base/util/list.h"
#include "raft/rpc/rpc.h"

enum {
    QUERIES_OPEN_MAX = 64,      /* queries of this node; further ones are not sent */
    QUERIES_RECEIVED_MAX = 256, /* queries of other nodes in one turn; further ones get no result */
    /* After results of this size in one turn, further queries get none. Otherwise a few clients
     * could block the loop, and overflow the link that also carries the forwarded requests. */
    QUERIES_RESULTS_SIZE_MAX = 8 << 20,
};

struct query;

/* Appends the result of a query of another node to `out`. The question is not empty. Returns
 * false if it is malformed (L11). */
typedef bool query_serve_fn(void *context, struct bytes question, struct buf *out);

/* The queries of one component. */
struct query_kind {
    enum rpc_kind kind;
    const char *name; /* for the server log */
    query_serve_fn *serve;
    bool is_deferred; /* `serve` is called by queries_serve, and not when the question arrives. */
};

struct queries {
    struct rpc *rpc;
    struct rpc_handler handler;
    struct query_kind kind;
    void *context; /* of kind.serve */
    uint64_t last_number;
    struct list open; /* struct query */
    size_t open_count;
    struct list received; /* the queries of other nodes that are not answered yet */
    size_t received_count;
};

/* rpc may be NULL. queries_fini REQUIRES: all queries are freed. */
void queries_init(struct queries *queries, struct rpc *rpc, struct query_kind kind, void *context);
void queries_fini(struct queries *queries);

/* Answers the received queries of a deferred kind. Call this in each turn. */
void queries_serve(struct queries *queries);

struct query *query_new(struct queries *queries);
void query_free(struct query *query);

enum query_state {
    QUERY_NOT_SENT, /* query_send was not called for the node */
    QUERY_NO_LINK,
    QUERY_BUSY,    /* a limit of this node or of the other one was reached */
    QUERY_WAITING, /* no answer has arrived yet */
    QUERY_ANSWERED,
};

/* Sends the question to a node. REQUIRES: at most RPC_NODES_MAX calls, for different nodes. */
void query_send(struct query *query, uint64_t node, struct bytes question);

/* Returns whether no node has the state QUERY_WAITING. */
bool query_is_complete(const struct query *query);

/* *answer is valid until query_free, and is empty unless the state is QUERY_ANSWERED. */
enum query_state query_answer(const struct query *query, uint64_t node, struct bytes *answer);

/* The nodes for which query_send was called, in this order. */
size_t query_node_count(const struct query *query);
uint64_t query_node_at(const struct query *query, size_t position);

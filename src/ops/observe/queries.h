/* Queries to other nodes, for which a client waits at most QUERY_WAIT_US. A query has no effect, so
 * it is never repeated, and a late answer is dropped. base/net/PEER.md has the bytes.
 *
 *   query_new -> query_send to some nodes -> query_wait -> `finish` reads query_answer -> freed */
#pragma once

#include "base/util/list.h"
#include "raft/rpc/rpc.h"

enum {
    QUERY_WAIT_US = 1000 * 1000,
    QUERIES_OPEN_MAX = 64,      /* queries of this node; further ones are not sent */
    QUERIES_RECEIVED_MAX = 256, /* queries of other nodes in one turn; further ones get no result */
    /* After results of this size in one turn, further queries get none. Otherwise a few clients
     * could block the loop, and overflow the link that also carries the forwarded requests. */
    QUERIES_RESULTS_SIZE_MAX = 8 << 20,
};

struct query;
struct reply;
struct session;

/* Appends the result of a query of another node to `out`. The question is not empty. Returns
 * false if it is malformed (L11). */
typedef bool query_serve_fn(void *context, struct bytes question, struct buf *out);

/* Writes the reply for the client. */
typedef void query_finish_fn(void *context, const struct query *query, struct reply *reply);

struct queries {
    struct rpc *rpc;
    query_serve_fn *serve;
    void *context; /* of `serve` and `finish` */
    uint64_t last_number;
    struct list open; /* struct query */
    size_t open_count;
    struct list received; /* the queries of other nodes that are not answered yet */
    size_t received_count;
};

/* rpc may be NULL. queries_fini REQUIRES: no client waits. */
void queries_init(struct queries *queries, struct rpc *rpc, query_serve_fn *serve, void *context);
void queries_fini(struct queries *queries);

/* Answers the received queries. Call this in each turn, when the users are up to date. */
void queries_serve(struct queries *queries);

struct query *query_new(struct queries *queries, query_finish_fn *finish);

enum query_state {
    QUERY_NOT_SENT, /* query_send was not called for the node */
    QUERY_NO_LINK,
    QUERY_BUSY,    /* a limit of this node or of the other one was reached */
    QUERY_WAITING, /* in `finish`: no answer has arrived in time */
    QUERY_ANSWERED,
};

/* Sends the question to a node. REQUIRES: at most RPC_NODES_MAX calls, for different nodes. */
void query_send(struct query *query, uint64_t node, struct bytes question);

/* Takes the query. Calls `finish` with `reply` if no answer is outstanding. Otherwise the request
 * of the session waits, and `finish` is called later unless the client disconnects. */
void query_wait(struct query *query, struct session *session, struct reply *reply);

/* *answer is valid until `finish` returns, and is empty unless the state is QUERY_ANSWERED. */
enum query_state query_answer(const struct query *query, uint64_t node, struct bytes *answer);
uint64_t query_first_node(const struct query *query); /* REQUIRES: query_send was called */

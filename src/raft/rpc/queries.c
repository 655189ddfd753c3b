#include "raft/rpc/queries.h"

#include "base/codec/fields.h"
#include "base/util/assert.h"
#include "base/util/mem.h"

struct target {
    uint64_t node;
    enum query_state state;
    struct buf answer;
};

struct query {
    struct list link; /* on queries->open */
    struct queries *queries;
    uint64_t number;
    size_t target_count;
    struct target targets[RPC_NODES_MAX];
};

struct received_query {
    struct list link;
    struct rpc_message message; /* without its payload */
    uint64_t number;
    struct buf question;
};

/* ---- the queries of this node ---- */

struct query *query_new(struct queries *queries)
{
    struct query *query = mem_zero(sizeof(*query));
    query->queries = queries;
    query->number = ++queries->last_number;
    list_push_back(&queries->open, &query->link);
    queries->open_count++;
    return query;
}

void query_free(struct query *query)
{
    list_remove(&query->link);
    query->queries->open_count--;
    for (size_t i = 0; i < query->target_count; i++)
        buf_free(&query->targets[i].answer);
    mem_free(query);
}

static enum query_state send_question(const struct query *query, uint64_t node,
                                      struct bytes question)
{
    struct rpc *rpc = query->queries->rpc;
    if (!rpc_is_linked(rpc, node))
        return QUERY_NO_LINK;
    if (query->queries->open_count > QUERIES_OPEN_MAX)
        return QUERY_BUSY;
    struct buf message = {0};
    put_u64(&message, query->number);
    buf_append(&message, question);
    bool is_sent = rpc_send(rpc, node, query->queries->kind.kind, buf_bytes(&message));
    buf_free(&message);
    return is_sent ? QUERY_WAITING : QUERY_BUSY;
}

void query_send(struct query *query, uint64_t node, struct bytes question)
{
    ASSERT(query->target_count < RPC_NODES_MAX);
    query->targets[query->target_count++] =
        (struct target){.node = node, .state = send_question(query, node, question)};
}

bool query_is_complete(const struct query *query)
{
    for (size_t i = 0; i < query->target_count; i++) {
        if (query->targets[i].state == QUERY_WAITING)
            return false;
    }
    return true;
}

enum query_state query_answer(const struct query *query, uint64_t node, struct bytes *answer)
{
    *answer = (struct bytes){0};
    for (size_t i = 0; i < query->target_count; i++) {
        if (query->targets[i].node != node)
            continue;
        *answer = buf_bytes(&query->targets[i].answer);
        return query->targets[i].state;
    }
    return QUERY_NOT_SENT;
}

size_t query_node_count(const struct query *query)
{
    return query->target_count;
}

uint64_t query_node_at(const struct query *query, size_t position)
{
    ASSERT(position < query->target_count);
    return query->targets[position].node;
}

static void end_target(struct query *query, uint64_t node, enum query_state state,
                       struct bytes answer)
{
    for (size_t i = 0; i < query->target_count; i++) {
        struct target *target = &query->targets[i];
        if (target->node != node || target->state != QUERY_WAITING)
            continue;
        target->state = state;
        buf_append(&target->answer, answer);
    }
}

/* A node that has not joined the cluster yet answers without a number. This ends all queries to
 * the node. */
static void receive_answer(void *ctx, const struct rpc_message *answer)
{
    struct queries *queries = ctx;
    struct fields fields = fields_of(answer->payload);
    uint64_t number = read_u64(&fields);
    enum query_state state = fields.rest.size > 0 ? QUERY_ANSWERED : QUERY_BUSY;
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &queries->open) {
        struct query *query = CONTAINER_OF(at, struct query, link);
        if (fields.is_short || query->number == number)
            end_target(query, answer->node, state, fields.rest);
    }
}

static void handle_link(void *ctx, uint64_t node, bool is_up)
{
    struct queries *queries = ctx;
    struct list *at, *after;
    if (is_up)
        return;
    LIST_FOR_EACH(at, after, &queries->open) {
        end_target(CONTAINER_OF(at, struct query, link), node, QUERY_NO_LINK, (struct bytes){0});
    }
}

/* ---- the queries of other nodes ---- */

static enum rpc_outcome receive_query(void *ctx, const struct rpc_message *request,
                                      struct buf *answer)
{
    struct queries *queries = ctx;
    struct fields fields = fields_of(request->payload);
    uint64_t number = read_u64(&fields);
    if (fields.rest.size == 0 || queries->received_count == QUERIES_RECEIVED_MAX) {
        put_u64(answer, number);
        return fields.rest.size == 0 ? RPC_MALFORMED : RPC_ANSWERED;
    }
    if (!queries->kind.is_deferred) {
        put_u64(answer, number);
        return queries->kind.serve(queries->context, fields.rest, answer) ? RPC_ANSWERED
                                                                          : RPC_MALFORMED;
    }
    struct received_query *received = mem_zero(sizeof(*received));
    received->message =
        (struct rpc_message){.node = request->node, .id = request->id, .kind = request->kind};
    received->number = number;
    buf_append(&received->question, fields.rest);
    list_push_back(&queries->received, &received->link);
    queries->received_count++;
    return RPC_DEFERRED;
}

static void free_received(struct queries *queries, struct received_query *received)
{
    list_remove(&received->link);
    queries->received_count--;
    buf_free(&received->question);
    mem_free(received);
}

static struct received_query *first_received(const struct queries *queries)
{
    return CONTAINER_OF(queries->received.next, struct received_query, link);
}

void queries_serve(struct queries *queries)
{
    size_t results_size = 0;
    while (queries->received_count > 0) {
        struct received_query *received = first_received(queries);
        struct buf answer = {0};
        put_u64(&answer, received->number);
        if (results_size < QUERIES_RESULTS_SIZE_MAX &&
            !queries->kind.serve(queries->context, buf_bytes(&received->question), &answer))
            answer.size = sizeof(received->number);
        results_size += answer.size - sizeof(received->number);
        rpc_answer(queries->rpc, &received->message, buf_bytes(&answer));
        buf_free(&answer);
        free_received(queries, received);
    }
}

void queries_init(struct queries *queries, struct rpc *rpc, struct query_kind kind, void *context)
{
    *queries = (struct queries){.rpc = rpc,
                                .handler = {.name = kind.name,
                                            .on_request = receive_query,
                                            .on_answer = receive_answer,
                                            .on_link = handle_link},
                                .kind = kind,
                                .context = context};
    list_init(&queries->open);
    list_init(&queries->received);
    rpc_register(rpc, kind.kind, &queries->handler, queries);
}

void queries_fini(struct queries *queries)
{
    ASSERT(queries->open_count == 0);
    while (queries->received_count > 0)
        free_received(queries, first_received(queries));
}

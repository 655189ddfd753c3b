/* The clients of sim_forward. Each has a key of its own, so that it knows which reply each request
 * must have. */
#include <stdio.h>
#include <string.h>

#include "base/util/number.h"
#include "router/forward/origin_internal.h"
#include "router/forward/notice.h"
#include "relay.h"

static uint32_t new_key(struct world *world)
{
    ASSERT(world->last_client < REQUESTS_MAX / 4);
    return (uint32_t)world->last_client++;
}

/* A client begins again with another key, because the result of a write is unknown. */
void relay_restart_client(struct world *world, struct node *node, struct client *client)
{
    origin_forget_client(node->origin, client->id);
    *client = (struct client){.key = new_key(world)};
    client->id = client->key + 1;
    for (uint32_t id = 0; id < SHARDS; id++)
        client->model[id] = ABSENT;
}

/* Chooses the next request. EXEC needs the answer of WATCH, so the client waits for it. */
static bool choose_request(struct world *world, struct client *client, struct request *request)
{
    static const enum op ops[] = {OP_GET, OP_INCR, OP_SETNX, OP_DEL, OP_GET, OP_INCR};
    request->shard = relay_below(world, SHARDS);
    if (client->awaits_watch || client->is_blocked)
        return false;
    if (client->has_watch) {
        request->op = OP_EXEC;
        request->shard = client->watch_shard;
        request->argument = client->watched;
        client->has_watch = false;
        return true;
    }
    uint32_t draw = relay_below(world, 100);
    /* A blocking command is sent alone (server/request/forwarding.h). */
    client->is_blocked = client->open == 0 && relay_below(world, 20) == 0;
    request->op = client->is_blocked ? OP_AWAIT
                  : draw < 4         ? OP_GET_BIG
                  : draw < 12        ? OP_WATCH
                  : draw < 15        ? OP_INCR_BIG
                  : draw < 17        ? OP_SEND
                                     : ops[draw % COUNT_OF(ops)];
    client->awaits_watch = request->op == OP_WATCH;
    client->watch_shard = request->shard;
    return true;
}

void relay_send_request(struct world *world, uint32_t n, struct client *client)
{
    struct node *node = &world->nodes[n];
    struct request request = {.origin = n,
                              .client = client->key,
                              .incarnation = node->incarnation,
                              .is_parallel = client->key % 3 == 0,
                              .awaited_after = ABSENT};
    if (client->open == WINDOW || world->request_count == REQUESTS_MAX ||
        world->last_client + NODES * CLIENTS >= REQUESTS_MAX / 4 ||
        !origin_accepts(node->origin, client->id) || !choose_request(world, client, &request))
        return;
    static const uint8_t argument[BIG_REPLY];
    struct bytes word = bytes_of(argument, relay_below(world, 20) == 0 ? sizeof(argument) : 1);
    struct forward_command command = {.argv = &word, .argc = 1};
    struct forward_request forwarded = {
        .protocol = 2,
        .user = BYTES_LITERAL("default"),
        .commands = &command,
        .command_count = 1,
        .watch = client->watch,
        .is_parallel = request.is_parallel,
    };
    if (request.op == OP_GET || request.op == OP_GET_BIG || request.op == OP_WATCH ||
        request.op == OP_AWAIT)
        forwarded.flags = FORWARD_IS_READ;
    if (request.op == OP_EXEC)
        forwarded.flags = FORWARD_IS_TRANSACTION | FORWARD_HAS_WATCHES;
    if (request.op == OP_SEND)
        forwarded.flags = FORWARD_IS_SENT_ONCE;
    client->queue[client->open++] = world->request_count;
    uint32_t at = world->request_count++;
    request.number = origin_send(node->origin, request.shard, client->id, &forwarded);
    /* The earliest possible notice, after which the request may reach at most one leader. */
    request.is_poison = at % 41 == 0 && origin_handle_notice(node->origin, n + 1, node->incarnation,
                                                             request.number, FORWARD_NOTICE_POISON);
    world->requests[at] = request;
    if (world->is_traced)
        printf("%llu send %u op %d node %u client %u number %llu shard %u\n",
               (unsigned long long)world->now_us, at, request.op, n + 1, request.client,
               (unsigned long long)request.number, request.shard);
}

/* Returns the reply that the request must have after all earlier requests of the client. */
static int64_t expected_reply(struct client *client, const struct request *request)
{
    int64_t *own = &client->model[request->shard], before = *own;
    switch (request->op) {
    case OP_GET:
    case OP_GET_BIG:
        return before;
    case OP_INCR:
    case OP_INCR_BIG:
        return *own = before == ABSENT ? 1 : before + 1;
    case OP_SETNX:
        *own = before == ABSENT ? 100 : before;
        return before == ABSENT;
    case OP_DEL:
        *own = ABSENT;
        return before != ABSENT;
    case OP_SEND:
        return 1;
    case OP_WATCH:
    case OP_EXEC:
    case OP_AWAIT:
    case OPS:
        break;
    }
    UNREACHABLE();
}

static void check_reply(struct world *world, struct client *client, uint32_t at,
                        const struct origin_answer *answer)
{
    struct request *request = &world->requests[at];
    struct bytes reply = answer->reply;
    int64_t value = 0;
    request->must_have_effect = answer->index != 0;
    request->must_have_none = answer->index == 0;
    if (request->op == OP_EXEC)
        return;
    while (reply.size > 0 && reply.data[reply.size - 1] == ' ')
        reply.size--;
    if (!number_parse_i64(reply, &value))
        relay_fail(world, "the reply is no number", at);
    if (request->op == OP_AWAIT) {
        bool is_next = request->awaited_after == ABSENT || value == request->awaited_after + 1;
        if (value != 0 && !is_next)
            relay_fail(world, "a blocked request has missed a value", at);
    } else if (request->op == OP_WATCH) {
        client->awaits_watch = false;
        client->has_watch = true;
        client->watch = answer->watch;
        client->watched = value;
    } else if (value != expected_reply(client, request)) {
        relay_fail(world, "wrong reply", at);
    }
}

void relay_note_block(struct world *world, uint32_t n, const struct forward_message *message)
{
    const struct node *node = &world->nodes[n];
    const struct origin_request *open = origin_find_request(node->origin, message->number);
    if (open == NULL || open->epoch != message->epoch)
        return; /* The request was sent again since then. */
    for (uint32_t at = world->request_count; at-- > 0;) {
        struct request *request = &world->requests[at];
        if (request->incarnation != node->incarnation || request->number != message->number)
            continue;
        ASSERT(message->payload.size == sizeof(request->awaited_after));
        if (request->awaited_after == ABSENT)
            memcpy(&request->awaited_after, message->payload.data, message->payload.size);
        return;
    }
}

/* Returns whether the origin has a reason not to know the result. A snapshot is none. */
static bool may_be_unknown(const struct world *world, const struct request *request)
{
    return request->op == OP_INCR_BIG || request->op == OP_SEND ||
           world->timeout_us != NO_TIMEOUT_US || world->removes_nodes;
}

void relay_take_answers(struct world *world, uint32_t n)
{
    struct node *node = &world->nodes[n];
    struct origin_answer answer;
    while (origin_next_answer(node->origin, &answer)) {
        struct client *client = node->clients;
        while (client->id != answer.client)
            client++;
        ASSERT(client < node->clients + CLIENTS && client->open > 0);
        uint32_t at = client->queue[0];
        struct request *request = &world->requests[at];
        ASSERT(request->number == answer.number); /* in the order of the requests */
        client->open--;
        client->is_blocked = false;
        memmove(client->queue, client->queue + 1, client->open * sizeof(client->queue[0]));
        request->is_answered = true;
        if (world->is_traced)
            printf("%llu answer %u op %d result %d index %llu\n", (unsigned long long)world->now_us,
                   at, request->op, answer.result, (unsigned long long)answer.index);
        if (answer.result == ORIGIN_ANSWERED)
            check_reply(world, client, at, &answer);
        else
            request->must_have_none = answer.result != ORIGIN_UNKNOWN;
        if (answer.result == ORIGIN_NOT_REPEATED && !request->is_poison)
            relay_fail(world, "not repeated, although it is no poison request", at);
        if (answer.result == ORIGIN_UNKNOWN && !may_be_unknown(world, request))
            relay_fail(world, "the result is unknown in spite of receipts", at);
        if (request->must_have_none && request->effects > 0)
            relay_fail(world, "executed, but answered as not executed", at);
        if (answer.result == ORIGIN_UNKNOWN ||
            (request->op == OP_WATCH && answer.result != ORIGIN_ANSWERED))
            relay_restart_client(world, node, client);
    }
}

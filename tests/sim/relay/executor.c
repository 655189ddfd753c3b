/* The executor of sim_forward. Instead of a server, it executes the requests that a leader has
 * received, on one value for each client and a counter. */
#include <stdio.h>
#include <string.h>

#include "base/util/mem.h"
#include "router/forward/effect.h"
#include "router/forward/mutants.h"
#include "relay.h"

static uint32_t find_request(const struct world *world, struct forward_server_identity from,
                             uint64_t number)
{
    for (uint32_t i = world->request_count; i-- > 0;) {
        const struct request *request = &world->requests[i];
        if (request->incarnation == from.incarnation && request->number == number)
            return i;
    }
    UNREACHABLE();
}

/* A request must not be executed after a later one of the same client has taken effect in another
 * shard, unless the client has given this order up. */
static void check_order(const struct world *world, uint32_t at)
{
    const struct request *request = &world->requests[at];
    for (uint32_t i = at + 1; i < world->request_count && !request->is_parallel; i++) {
        const struct request *later = &world->requests[i];
        if (later->incarnation == request->incarnation && later->client == request->client &&
            later->shard != request->shard && later->effects > 0)
            relay_fail(world, "executed after a later request of another shard", at);
    }
}

/* Executes a request on the values of the leader. Returns whether it changes something; *key and
 * *value are then the change. */
static bool execute(const struct request *request, struct proxy *proxy, const struct values *values,
                    uint32_t *key, int64_t *value, struct buf *reply)
{
    int64_t own = values->own[request->client];
    *key = request->op == OP_EXEC ? UINT32_MAX : request->client;
    switch (request->op) {
    case OP_GET:
    case OP_GET_BIG:
        buf_printf(reply, "%lld", (long long)own);
        if (request->op == OP_GET_BIG)
            memset(buf_extend(reply, BIG_REPLY), ' ', BIG_REPLY);
        return false;
    case OP_INCR:
    case OP_INCR_BIG:
        *value = own == ABSENT ? 1 : own + 1;
        break;
    case OP_SEND:
        buf_append_string(reply, "1");
        return false;
    case OP_AWAIT: {
        bool has_value = values->shared > proxy->awaited_after;
        buf_printf(reply, "%lld", has_value ? (long long)proxy->awaited_after + 1 : 0);
        return false;
    }
    case OP_SETNX:
        *value = 100;
        buf_printf(reply, "%d", own == ABSENT);
        return own == ABSENT;
    case OP_DEL:
        *value = ABSENT;
        buf_printf(reply, "%d", own != ABSENT);
        return own != ABSENT;
    case OP_WATCH:
        proxy->has_watch = true;
        proxy->watched = values->shared;
        buf_printf(reply, "%lld", (long long)values->shared);
        return false;
    case OP_EXEC:
        *value = request->argument + 1;
        bool has_changed = proxy->has_watch && proxy->watched != values->shared;
        proxy->has_watch = false;
        buf_append_string(reply, has_changed ? "*-1\r\n" : "1");
        return !has_changed;
    case OPS:
        UNREACHABLE();
    }
    buf_printf(reply, "%lld", (long long)*value);
    if (request->op == OP_INCR_BIG)
        memset(buf_extend(reply, BIG_REPLY), ' ', BIG_REPLY);
    return true;
}

/* Returns whether the request has to wait for a higher value of the counter. The origin receives
 * the present value when it is committed. */
static bool is_blocked(struct world *world, uint32_t n, struct proxy *proxy)
{
    enum { TIMEOUT_RATE = 20000 };
    const struct shard *shard = &world->shards[proxy->shard];
    const struct lead *lead = &shard->leads[proxy->term];
    if (proxy->awaited_after == ABSENT) {
        if (proxy->term != shard->term)
            return true; /* no lease */
        proxy->awaited_after = lead->values->shared;
        proxy->await_gate = lead->base + lead->tail_count;
        proxy->must_report = true;
    }
    if (proxy->must_report && proxy->await_gate <= lead->base) {
        proxy->must_report = false;
        forward_server_report_block(
            world->nodes[n].forward_server, proxy->served, proxy->number,
            bytes_of((const uint8_t *)&proxy->awaited_after, sizeof(proxy->awaited_after)));
    }
    bool has_timed_out = world->is_quiet || relay_chance(world, TIMEOUT_RATE);
    return lead->values->shared <= proxy->awaited_after && !has_timed_out;
}

static void keep_result(struct proxy *proxy, const struct forward_server_result *result,
                        uint32_t term, uint32_t gate)
{
    struct result *kept = mem_zero(sizeof(*kept));
    kept->number = proxy->number;
    kept->term = term;
    kept->gate = gate;
    kept->result = *result;
    buf_append(&kept->reply, result->reply);
    list_push_back(&proxy->results, &kept->link);
}

/* Runs the request of a proxy if the node can. Only the newest leader has a lease, so an older one
 * waits with results that need no log entry. */
static void run_proxy(struct world *world, uint32_t n, struct proxy *proxy)
{
    uint32_t term = relay_lead_term(world, n, proxy->shard), key;
    struct shard *shard = &world->shards[proxy->shard];
    if (proxy->running == 0)
        return;
    struct request *request = &world->requests[proxy->running - 1];
    struct lead *lead = &shard->leads[term];
    bool is_cancelled = request->op == OP_AWAIT && proxy->is_dropped;
    if (term != proxy->term || is_cancelled) { /* A lost leadership aborts the request. */
        proxy->running = 0;
        return;
    }
    if (request->op == OP_AWAIT && is_blocked(world, n, proxy))
        return;
    if (relay_chance(world, world->hold) || lead->tail_count == COUNT_OF(lead->tail))
        return;
    int64_t value = 0;
    struct buf reply = {0};
    struct proxy before = *proxy;
    bool has_effect = execute(request, proxy, lead->values, &key, &value, &reply);
    if (!has_effect && term != shard->term) {
        proxy->has_watch = before.has_watch;
        buf_free(&reply);
        return;
    }
    if (term == shard->term)
        check_order(world, proxy->running - 1);
    if (request->op == OP_SEND && ++request->sent > 1)
        relay_fail(world, "has changed another server twice", proxy->running - 1);
    uint32_t index = lead->base + lead->tail_count;
    if (world->is_traced)
        printf("%llu execute %u number %llu node %u term %u effect %d dropped %d reply %.20s\n",
               (unsigned long long)world->now_us, proxy->running - 1,
               (unsigned long long)request->number, n + 1, term, has_effect, proxy->is_dropped,
               (const char *)reply.data);
    if (has_effect) {
        struct entry *entry = mem_zero(sizeof(*entry));
        struct effect effect = {.origin = request->origin + 1,
                                .incarnation = request->incarnation,
                                .number = request->number,
                                .reply = buf_bytes(&reply)};
        if (request->op == OP_INCR_BIG) {
            effect.flags = EFFECT_LACKS_REPLY;
            effect.reply = (struct bytes){0};
        }
        *entry =
            (struct entry){.term = term, .key = key, .value = value, .request = proxy->running - 1};
        buf_append(&entry->rows, buf_bytes(&proxy->earlier));
        effect_append_row(&entry->rows, &effect);
        lead->tail[lead->tail_count++] = entry;
        relay_set_value(lead->values, entry);
        index++;
    }
    struct forward_server_result result = {
        .reply = buf_bytes(&reply), .is_recorded = has_effect, .term = term};
    result.index = has_effect ? index : 0;
    proxy->running = 0;
    forward_server_finish_request(world->nodes[n].forward_server, proxy->served, &result);
    keep_result(proxy, &result, term, index);
    buf_free(&reply);
}

static void free_results(struct proxy *proxy)
{
    while (!list_is_empty(&proxy->results)) {
        struct result *result = CONTAINER_OF(proxy->results.next, struct result, link);
        list_remove(&result->link);
        buf_free(&result->reply);
        mem_free(result);
    }
}

/* Results show changes of the leader's tail, so they wait until these are committed (L1). */
static void send_results(struct world *world, uint32_t n, struct proxy *proxy)
{
    const struct shard *shard = &world->shards[proxy->shard];
    while (!list_is_empty(&proxy->results)) {
        struct result *result = CONTAINER_OF(proxy->results.next, struct result, link);
        const struct lead *lead = &shard->leads[result->term];
        if (relay_lead_term(world, n, proxy->shard) != result->term || lead->base < result->gate)
            return;
        result->result.reply = buf_bytes(&result->reply);
        forward_server_answer(world->nodes[n].forward_server, proxy->served, result->number,
                              &result->result);
        list_remove(&result->link);
        buf_free(&result->reply);
        mem_free(result);
    }
}

void relay_free_proxy(struct world *world, uint32_t n, struct proxy *proxy)
{
    list_remove(&proxy->link);
    free_results(proxy);
    buf_free(&proxy->earlier);
    *forward_server_executor_data(proxy->served) = NULL;
    forward_server_release_client(world->nodes[n].forward_server, proxy->served);
    mem_free(proxy);
}

static void start_work(struct world *world, uint32_t n, const struct forward_server_work *work)
{
    struct proxy *proxy = *forward_server_executor_data(work->client);
    if (work->is_unblock)
        return;
    if (proxy == NULL) {
        proxy = mem_zero(sizeof(*proxy));
        proxy->served = work->client;
        proxy->shard = forward_server_identity(work->client).shard;
        list_init(&proxy->link);
        list_init(&proxy->results);
        list_push_back(&world->nodes[n].proxies, &proxy->link);
        *forward_server_executor_data(work->client) = proxy;
    }
    proxy->number = work->number;
    proxy->term = relay_lead_term(world, n, proxy->shard);
    proxy->running = find_request(world, forward_server_identity(work->client), work->number) + 1;
    struct request *request = &world->requests[proxy->running - 1];
    if (++request->starts > 1 && request->is_poison)
        relay_fail(world, "a poison request was repeated", proxy->running - 1);
    proxy->awaited_after = ABSENT;
    proxy->must_report = false;
    if (work->request.block_state.size == sizeof(proxy->awaited_after))
        memcpy(&proxy->awaited_after, work->request.block_state.data, sizeof(proxy->awaited_after));
    buf_clear(&proxy->earlier);
    buf_append(&proxy->earlier, work->earlier);
}

/* Each request has an entry of its own here, so each deletion has one, too. The clock of the
 * deletions runs faster, so that they meet more requests and faults. */
static void delete_receipts(struct world *world, uint32_t n, uint32_t id, uint32_t term)
{
    enum { CLOCK_FACTOR = 20 };
    struct node *node = &world->nodes[n];
    struct lead *lead = &world->shards[id].leads[term];
    struct members members = {0};
    for (uint64_t other = 1; other <= NODES; other++) {
        if (other != world->removed)
            members.at[members.count++].node = other;
    }
    struct forward_server_log log = {.receipts = node->receipts[id],
                                     .applied_index = node->applied[id],
                                     .nodes = &members,
                                     .has_open_entry = relay_chance(world, 500000),
                                     .next_index = lead->base + lead->tail_count + 1};
    struct buf rows = {0};
    if (lead->tail_count < COUNT_OF(lead->tail))
        forward_server_delete_receipts(node->forward_server, id, &log, world->now_us * CLOCK_FACTOR,
                                       &rows);
    if (rows.size == 0)
        return;
    struct entry *entry = mem_zero(sizeof(*entry));
    *entry = (struct entry){.term = term, .rows = rows, .is_deletion = true};
    lead->tail[lead->tail_count++] = entry;
}

static void serve_origins(struct world *world, uint32_t n, uint32_t id)
{
    struct node *node = &world->nodes[n];
    uint32_t term = relay_lead_term(world, n, id);
    if (term == 0)
        return;
    delete_receipts(world, n, id, term);
    const struct lead *lead = &world->shards[id].leads[term];
    uint32_t tail = FORWARD_MUTANT(welcome_names_the_commit_index) ? 0 : lead->tail_count;
    (void)forward_server_welcome_origins(node->forward_server, id, lead->base + tail);
    forward_server_send_receipts(node->forward_server, id, node->receipts[id], node->applied[id]);
}

void relay_run_executor(struct world *world, uint32_t n)
{
    struct node *node = &world->nodes[n];
    struct forward_server_client *served;
    struct forward_server_work work;
    struct list *at, *after;
    for (uint32_t id = 0; id < SHARDS; id++)
        forward_server_set_leadership(node->forward_server, id, relay_lead_term(world, n, id));
    while ((served = forward_server_next_dropped_client(node->forward_server)) != NULL) {
        struct proxy *proxy = *forward_server_executor_data(served);
        proxy->is_dropped = true;
        free_results(proxy);
        if (relay_chance(world, 500000))
            proxy->running = 0; /* cancelled; otherwise it runs to its end */
    }
    LIST_FOR_EACH(at, after, &node->proxies) {
        struct proxy *proxy = CONTAINER_OF(at, struct proxy, link);
        run_proxy(world, n, proxy);
        if (proxy->is_dropped && proxy->running == 0)
            relay_free_proxy(world, n, proxy);
    }
    while (forward_server_next_work(node->forward_server, &work)) {
        start_work(world, n, &work);
        if (!work.is_unblock)
            run_proxy(world, n, *forward_server_executor_data(work.client));
    }
    LIST_FOR_EACH(at, after, &node->proxies) {
        struct proxy *proxy = CONTAINER_OF(at, struct proxy, link);
        if (!proxy->is_dropped)
            send_results(world, n, proxy);
    }
    for (uint32_t id = 0; id < SHARDS; id++)
        serve_origins(world, n, id);
}

#include "exec/state/block.h"
#include "exec/state/gate.h"
#include "listener.h"

#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "base/util/number.h"
#include "cluster.h"
#include "server_view.h"
#include "router/forward/origin_internal.h"
#include "node/internal.h"
#include "op.h"
#include "server/session/session.h"

enum { MILLION = 1000000 };

/* There are listeners only in storms. With a planted bug, there are listeners only if they are
 * needed to find it, so that the other bugs are still found with the same seeds. */
static bool are_drawn(const struct cluster *cluster, struct prng *prng)
{
    if (!cluster->storm.is_drawn)
        return false;
#ifdef NODE_MUTANTS
    if (node_mutant_planted != NODE_MUTANT_none)
        return NODE_MUTANT(blocked_reads_begin_again) || NODE_MUTANT(messages_are_no_effects);
#endif
    return prng_chance(prng, MILLION / 2);
}

void listeners_init(struct cluster *cluster)
{
    struct listeners *listeners = &cluster->listeners;
    listeners->prng = prng_init(cluster->seed * 31 + 6);
    if (are_drawn(cluster, &listeners->prng))
        listeners->all = mem_zero((size_t)cluster->node_count * sizeof(*listeners->all));
}

void listeners_fini(struct cluster *cluster)
{
    if (cluster->listeners.all == NULL)
        return;
    for (int i = 0; i < cluster->node_count; i++) {
        const struct listener *listener = &cluster->listeners.all[i];
        cluster_trace(cluster, "node %d: %llu entries and %llu messages were received", i + 1,
                      (unsigned long long)listener->entries,
                      (unsigned long long)listener->messages);
        listener_hang_up(cluster, i);
    }
    mem_free(cluster->listeners.all);
}

void listener_hang_up(struct cluster *cluster, int node)
{
    if (cluster->listeners.all == NULL || cluster->listeners.all[node].reader == NULL)
        return;
    struct listener *listener = &cluster->listeners.all[node];
    server_client_free(listener->reader);
    server_client_free(listener->subscriber);
    server_client_free(listener->writer);
    listener->reader = listener->subscriber = listener->writer = NULL;
    buf_free(&listener->read);
    buf_free(&listener->published);
    buf_free(&listener->written);
    listener->is_reading = false;
    listener->written_us = 0;
}

static void connect_clients(struct cluster *cluster, struct listener *listener, int node)
{
    struct server *server = node_server(cluster->nodes[node].world.node);
    listener->reader = server_client_new(server);
    listener->subscriber = server_client_new(server);
    listener->writer = server_client_new(server);
    bool is_sent =
        server_client_add_input(listener->subscriber, BYTES_LITERAL("SUBSCRIBE news\r\n"));
    ASSERT(is_sent);
}

/* ---- the reader ---- */

/* Returns whether the request is blocked, and every later leader knows this. */
static bool is_blocked(const struct node *node, const struct session *client)
{
    struct forward_received request;
    if (server_view_awaited_number(client) != 0) {
        const struct origin_request *open =
            origin_find_request(node->origin, server_view_awaited_number(client));
        return open != NULL && !open->has_result &&
               forward_request_decode(buf_bytes(&open->bytes), &request) &&
               request.block_state.size > 0;
    }
    const struct exec_gate *gate = &client->request->wait.block.state_gate;
    return client->request_state == REQUEST_WAITING && block_is_waiting(client->request) &&
           (gate->index == 0 || gate_is_open(node->exec, *gate));
}

static bool is_lower(struct listener_id a, struct listener_id b)
{
    return a.ms < b.ms || (a.ms == b.ms && a.seq < b.seq);
}

/* The reply is a list of streams with their entries, or an error. */
static void judge_entries(struct cluster *cluster, int node, struct bytes reply)
{
    struct listener *listener = &cluster->listeners.all[node];
    struct listener_id id;
    struct bytes rest = reply, key;
    int64_t count;
    listener->is_reading = false;
    bool is_refused =
        reply_starts(reply, "-ONCEFULL ") || reply_starts(reply, "-OOM ") || reply_is_busy(reply);
    if (reply_starts(reply, "-") && !is_refused)
        cluster_violation(cluster, "the reader of node %d gets %.*s", node + 1, (int)reply.size,
                          (const char *)reply.data);
    if (!reply_starts(reply, "*1\r\n*2\r\n") || !reply_take_count(&rest, &count) ||
        !reply_take_count(&rest, &count) || !reply_take_bulk(&rest, &key) ||
        !reply_take_count(&rest, &count) || !reply_take_count(&rest, &count) ||
        !reply_take_id(&rest, &id.ms, &id.seq))
        return;
    listener->entries++;
    if (listener->first.ms != 0 && is_lower(listener->first, id) && !cluster->history.has_evictions)
        cluster_violation(cluster, "the reader of node %d gets the entry %llu-%llu, not %llu-%llu",
                          node + 1, (unsigned long long)id.ms, (unsigned long long)id.seq,
                          (unsigned long long)listener->first.ms,
                          (unsigned long long)listener->first.seq);
}

static void step_reader(struct cluster *cluster, int node)
{
    struct listener *listener = &cluster->listeners.all[node];
    struct prng *prng = &cluster->listeners.prng;
    (void)server_client_read_output(listener->reader, &listener->read);
    size_t size = reply_size(buf_bytes(&listener->read));
    if (size > 0) {
        judge_entries(cluster, node, bytes_of(listener->read.data, size));
        buf_consume(&listener->read, size);
    }
    if (listener->is_reading) {
        if (listener->blocked_us == 0 &&
            is_blocked(cluster->nodes[node].world.node, listener->reader))
            listener->blocked_us = cluster->now_us;
        return;
    }
    struct buf line = {0};
    if (prng_chance(prng, MILLION / 4))
        buf_printf(&line, "ONCE reader%llu ", (unsigned long long)prng_next(prng));
    buf_append_string(&line, "XREAD BLOCK 0 STREAMS {news}s $\r\n");
    listener->is_reading = server_client_add_input(listener->reader, buf_bytes(&line));
    listener->blocked_us = 0;
    listener->first = (struct listener_id){0};
    buf_free(&line);
}

/* ---- the subscriber ---- */

static void judge_message(struct cluster *cluster, int node, struct bytes message)
{
    struct listener *listener = &cluster->listeners.all[node];
    struct bytes rest = message, text;
    int64_t count, number = 0;
    if (!reply_take_count(&rest, &count) || !reply_take_bulk(&rest, &text) ||
        !reply_starts(text, "message") || !reply_take_bulk(&rest, &text) ||
        !reply_take_bulk(&rest, &text))
        return;
    bool is_number = number_parse_i64(text, &number);
    ASSERT(is_number && number >= 0 && number < LISTENER_MESSAGES_MAX);
    if (listener->has_message[number])
        cluster_violation(cluster, "node %d receives the message %lld twice", node + 1,
                          (long long)number);
    listener->has_message[number] = true;
    listener->messages++;
}

static void step_subscriber(struct cluster *cluster, int node)
{
    struct listener *listener = &cluster->listeners.all[node];
    size_t size;
    (void)server_client_read_output(listener->subscriber, &listener->published);
    while ((size = reply_size(buf_bytes(&listener->published))) > 0) {
        judge_message(cluster, node, bytes_of(listener->published.data, size));
        buf_consume(&listener->published, size);
    }
}

/* ---- the writer ---- */

/* An entry was added. Readers that were blocked before must not miss it. */
static void note_entry(struct cluster *cluster, struct listener_id id, uint64_t since_us)
{
    for (int i = 0; i < cluster->node_count; i++) {
        struct listener *listener = &cluster->listeners.all[i];
        bool was_blocked =
            listener->is_reading && listener->blocked_us != 0 && listener->blocked_us < since_us;
        if (was_blocked && (listener->first.ms == 0 || is_lower(id, listener->first)))
            listener->first = id;
    }
}

static void step_writer(struct cluster *cluster, int node)
{
    struct listener *listener = &cluster->listeners.all[node];
    struct listeners *listeners = &cluster->listeners;
    struct listener_id id;
    (void)server_client_read_output(listener->writer, &listener->written);
    struct bytes reply = buf_bytes(&listener->written);
    if (reply_size(reply) > 0) {
        if (reply_take_id(&reply, &id.ms, &id.seq))
            note_entry(cluster, id, listener->written_us);
        buf_clear(&listener->written);
        listener->written_us = 0;
    }
    if (listener->written_us != 0 || listeners->last_message + 1 == LISTENER_MESSAGES_MAX)
        return;
    struct buf line = {0};
    if (prng_chance(&listeners->prng, MILLION / 4))
        buf_append_string(&line, "XADD {news}s * f v\r\n");
    else
        buf_printf(&line, "EVAL \"return redis.call('PUBLISH', 'news', ARGV[1])\" 1 {news}s %u\r\n",
                   ++listeners->last_message);
    if (server_client_add_input(listener->writer, buf_bytes(&line)))
        listener->written_us = cluster->now_us;
    buf_free(&line);
}

void listener_step(struct cluster *cluster, int node)
{
    if (cluster->listeners.all == NULL)
        return;
    struct listener *listener = &cluster->listeners.all[node];
    if (cluster->is_quiet) {
        listener_hang_up(cluster, node);
        return;
    }
    if (listener->reader == NULL)
        connect_clients(cluster, listener, node);
    step_reader(cluster, node);
    step_subscriber(cluster, node);
    if (prng_chance(&cluster->listeners.prng, MILLION / 5))
        step_writer(cluster, node);
}

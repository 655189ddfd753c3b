#include "watcher.h"

#include "base/util/mem.h"
#include "base/util/number.h"
#include "cluster.h"
#include "op.h"
#include "server/server.h"

enum { MILLION = 1000000 };

#define WRITE "MULTI\r\nINCR {watch}a\r\nINCR {watch}b\r\nEXEC\r\n"

static const struct {
    const char *text;
    int replies;
} forms[] = {
    {"MGET {watch}a {watch}b\r\n", 1},
    {"MULTI\r\nGET {watch}a\r\nGET {watch}b\r\nEXEC\r\n", 4},
    {"EVAL_RO \"return{redis.call('GET',KEYS[1]),redis.call('GET',KEYS[2])}\" 2 {watch}a {watch}b"
     "\r\n",
     1},
};

void watchers_init(struct cluster *cluster)
{
    cluster->watchers.prng = prng_init(cluster->seed * 31 + 5);
    if (prng_chance(&cluster->watchers.prng, MILLION / 2))
        cluster->watchers.all =
            mem_zero((size_t)cluster->node_count * sizeof(*cluster->watchers.all));
}

void watchers_fini(struct cluster *cluster)
{
    if (cluster->watchers.all == NULL)
        return;
    for (int i = 0; i < cluster->node_count; i++)
        watcher_hang_up(cluster, i);
    mem_free(cluster->watchers.all);
}

void watcher_hang_up(struct cluster *cluster, int node)
{
    if (cluster->watchers.all == NULL)
        return;
    struct watcher *watcher = &cluster->watchers.all[node];
    if (watcher->reader != NULL) {
        server_client_free(watcher->reader);
        server_client_free(watcher->writer);
    }
    watcher->reader = watcher->writer = NULL;
    watcher->replies = 0;
    buf_free(&watcher->received);
}

static void connect(struct cluster *cluster, struct watcher *watcher, int node)
{
    struct server *server = node_server(cluster->nodes[node].world.node);
    watcher->reader = server_client_new(server);
    watcher->writer = server_client_new(server);
    /* A leader may show newer values than this node. */
    server_client_disable_forwarding(watcher->reader);
    if (server_client_add_input(watcher->reader, BYTES_LITERAL("READONLY\r\n")))
        watcher->replies = 1;
}

/* Reads the next bulk string as a number. A missing counter counts as 0. */
static uint64_t take_number(struct bytes *rest)
{
    struct bytes text;
    int64_t number = 0;
    bool is_there = reply_take_bulk(rest, &text);
    bool is_number = !is_there || number_parse_i64(text, &number);
    ASSERT(is_number && number >= 0);
    return (uint64_t)number;
}

/* Checks a reply with two equal counters. Any other reply means that the node cannot serve the read
 * now. An eviction may delete one of the counters, so nothing is checked if there are any. */
static void judge(struct cluster *cluster, int node, struct bytes reply)
{
    struct watcher *watcher = &cluster->watchers.all[node];
    ASSERT(!reply_starts(reply, "-ERR Protocol"));
    if (!reply_starts(reply, "*2\r\n") || cluster->history.has_evictions)
        return;
    struct bytes rest = bytes_of(reply.data + 4, reply.size - 4);
    if (memmem(reply.data, reply.size, "\r\n-", 3) != NULL)
        return;
    uint64_t a = take_number(&rest), b = take_number(&rest);
    if (a != b)
        cluster_violation(cluster, "node %d shows half of a transaction: %llu and %llu", node + 1,
                          (unsigned long long)a, (unsigned long long)b);
    if (a < watcher->seen || a > cluster->watchers.writes)
        cluster_violation(cluster, "node %d shows %llu after %llu; %llu were written", node + 1,
                          (unsigned long long)a, (unsigned long long)watcher->seen,
                          (unsigned long long)cluster->watchers.writes);
    watcher->seen = a;
    watcher->reads++;
}

static void receive(struct cluster *cluster, struct watcher *watcher, int node)
{
    size_t size;
    (void)server_client_read_output(watcher->reader, &watcher->received);
    while ((size = reply_size(buf_bytes(&watcher->received))) > 0) {
        if (--watcher->replies == 0)
            judge(cluster, node, bytes_of(watcher->received.data, size));
        buf_consume(&watcher->received, size);
    }
}

static void write(struct cluster *cluster, struct watcher *watcher)
{
    struct buf ignored = {0};
    (void)server_client_read_output(watcher->writer, &ignored);
    buf_free(&ignored);
    if (server_client_add_input(watcher->writer, BYTES_LITERAL(WRITE)))
        cluster->watchers.writes++;
}

static void read(struct cluster *cluster, struct watcher *watcher)
{
    size_t form = prng_below(&cluster->watchers.prng, COUNT_OF(forms));
    if (server_client_add_input(watcher->reader, bytes_of_string(forms[form].text)))
        watcher->replies = forms[form].replies;
}

void watcher_step(struct cluster *cluster, int node)
{
    enum { WRITE_CHANCE = 50000, READ_CHANCE = 300000 };
    struct prng *prng = &cluster->watchers.prng;
    if (cluster->watchers.all == NULL)
        return;
    struct watcher *watcher = &cluster->watchers.all[node];
    if (watcher->reader == NULL)
        connect(cluster, watcher, node);
    receive(cluster, watcher, node);
    if (!cluster->is_quiet && prng_chance(prng, WRITE_CHANCE))
        write(cluster, watcher);
    if (watcher->replies == 0 && prng_chance(prng, READ_CHANCE))
        read(cluster, watcher);
}

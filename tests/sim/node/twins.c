#include "twins.h"

#include <stdio.h>

#include "cluster.h"
#include "op.h"
#include "server/server.h"

enum { WRITE_CHANCE = 100000, CACHE_CHANCE = 300000 };

void twins_init(struct twins *twins, const struct cluster *cluster)
{
    /* The reads of one cache make the leaders announce commits, and so hide the faults of
     * others. */
    twins->client_count = 1 + TWIN_READERS + (cluster->seed / 24 % 2 == 0 ? 1 : TWIN_CACHES);
    counter_init(&twins->counters[0], cluster, 0);
    counter_init(&twins->counters[1], cluster, cluster->shards - 1);
    counter_init(&twins->middle, cluster, cluster->shards / 2);
}

static void hang_up(struct twin_client *client)
{
    talk_hang_up(&client->talk);
    *client = (struct twin_client){0};
}

void twins_hang_up(struct twins *twins, int node)
{
    for (size_t i = 0; i < COUNT_OF(twins->clients); i++) {
        if (twins->clients[i].talk.origin == node)
            hang_up(&twins->clients[i]);
    }
}

static bool is_cache(const struct twins *twins, const struct twin_client *client)
{
    return client > &twins->clients[TWIN_READERS];
}

/* The message has a list of keys, or null for all keys. */
static void invalidate(const struct twins *twins, struct twin_client *client, struct bytes message)
{
    struct bytes word, key;
    int64_t count;
    bool is_valid = reply_take_count(&message, &count) && reply_take_bulk(&message, &word);
    ASSERT(is_valid && reply_starts(word, "invalidate"));
    if (!reply_take_count(&message, &count))
        client->has_value[0] = client->has_value[1] = false;
    while (reply_take_bulk(&message, &key)) {
        for (size_t i = 0; i < 2; i++) {
            char name[32];
            (void)snprintf(name, sizeof(name), "{%s}twin", twins->counters[i].key);
            client->has_value[i] &= !bytes_equal(key, bytes_of_string(name));
        }
    }
}

static void check_cache(const struct twin_client *client, struct cluster *cluster)
{
    for (size_t i = 0; i < 2; i++) {
        if (client->has_value[i] && client->values[i] < client->highest)
            cluster_violation(cluster, "L15: a client of node %d caches %llu after it read %llu",
                              client->talk.origin + 1, (unsigned long long)client->values[i],
                              (unsigned long long)client->highest);
    }
}

static void receive(const struct twins *twins, struct twin_client *client, struct cluster *cluster)
{
    const struct bytes after_other_key = BYTES_LITERAL("*2\r\n_\r\n");
    struct bytes reply;
    uint64_t value;
    while (talk_next_reply(&client->talk, &reply)) {
        cluster_trace(cluster, "node %d: twins, read %llu: %.*s", client->talk.origin + 1,
                      (unsigned long long)client->reads, (int)reply.size - 2, reply.data);
        if (reply.data[0] == '>') {
            invalidate(twins, client, reply);
            continue;
        }
        client->missing_replies--;
        if (is_cache(twins, client) && reply.data[0] == '-' && client->missing_replies > 0)
            client->is_refused = true;
        if (bytes_start_with(reply, after_other_key))
            reply = bytes_of(reply.data + after_other_key.size, reply.size - after_other_key.size);
        if (reply.data[0] != '$' || !talk_parse_number(reply, &value))
            continue;
        if (value < client->highest)
            cluster_violation(cluster, "L15: node %d returns %llu after %llu for the other twin",
                              client->talk.origin + 1, (unsigned long long)value,
                              (unsigned long long)client->highest);
        client->highest = value;
        client->values[client->twin] = value;
        client->has_value[client->twin] = is_cache(twins, client) && !client->is_refused &&
                                          (!client->is_optin || client->twin == client->kept);
        cluster->modes.checked++;
    }
    if (client->missing_replies == 0)
        check_cache(client, cluster);
}

/* The cache reads the counter that it keeps only if it lacks the value, and otherwise the other
 * one. A missing key comes first, so that the leader of a third shard coordinates the request. */
static void send_read_of_cache(struct twins *twins, struct twin_client *client, struct prng *prng)
{
    struct buf *out = &client->talk.unsent;
    client->twin = client->has_value[client->kept] ? 1 - client->kept : client->kept;
    const char *tag = twins->counters[client->twin].key, *first = twins->middle.key;
    client->missing_replies = 1;
    if (client->is_optin && client->twin == client->kept) {
        buf_append_string(out, "CLIENT CACHING YES\r\n");
        client->missing_replies++;
    }
    switch (prng_below(prng, 3)) {
    case 0:
        buf_printf(out, "GET {%s}twin\r\n", tag);
        break;
    case 1:
        buf_printf(out, "EVAL \"return redis.call('GET', ARGV[1])\" 1 {%s}none {%s}twin\r\n", first,
                   tag);
        break;
    default:
        buf_printf(out, "MGET {%s}none {%s}twin\r\n", first, tag);
    }
}

static void send_next_of_cache(struct twins *twins, struct twin_client *client, struct prng *prng)
{
    if (client->reads == 0) {
        client->kept = prng_below(prng, 2);
        client->is_optin = prng_below(prng, 4) == 0;
        buf_printf(&client->talk.unsent, "HELLO 3\r\nCLIENT TRACKING ON%s\r\nPING\r\n",
                   client->is_optin ? " OPTIN" : "");
        client->missing_replies = 3;
        client->reads++;
    } else if (prng_chance(prng, CACHE_CHANCE)) {
        send_read_of_cache(twins, client, prng);
        client->reads++;
    }
}

static void send_next(struct twins *twins, struct twin_client *client, struct prng *prng)
{
    struct buf *out = &client->talk.unsent;
    if (is_cache(twins, client)) {
        send_next_of_cache(twins, client, prng);
    } else if (client != twins->clients) {
        client->missing_replies = 1;
        if (client->reads++ == 0)
            buf_append_string(out, "READONLY\r\n");
        else
            buf_printf(out, "GET {%s}twin\r\n", twins->counters[client->reads % 2].key);
    } else if (prng_chance(prng, WRITE_CHANCE)) {
        uint64_t first = prng_below(prng, 2);
        client->missing_replies = 4;
        buf_printf(out, "MULTI\r\nINCR {%s}twin\r\nINCR {%s}twin\r\nEXEC\r\n",
                   twins->counters[first].key, twins->counters[1 - first].key);
    }
}

void twins_step(struct twins *twins, struct cluster *cluster)
{
    struct prng *prng = &cluster->modes.prng;
    for (size_t i = 0; i < twins->client_count; i++) {
        struct twin_client *client = &twins->clients[i];
        uint32_t shard = is_cache(twins, client) ? twins->middle.shard : 0;
        if (client->talk.client == NULL &&
            (cluster->is_quiet || !talk_connect(&client->talk, cluster, prng, shard)))
            continue;
        receive(twins, client, cluster);
        if (server_client_is_closed(client->talk.client) || client->is_refused ||
            cluster->is_quiet) {
            hang_up(client);
            continue;
        }
        if (client->missing_replies == 0)
            send_next(twins, client, prng);
        talk_send(&client->talk);
    }
}

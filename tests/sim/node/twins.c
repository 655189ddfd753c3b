#include "twins.h"

#include "cluster.h"
#include "server/server.h"

enum { WRITE_CHANCE = 100000 };

void twins_init(struct twins *twins, const struct cluster *cluster)
{
    twins->are_drawn = true;
    counter_init(&twins->counters[0], cluster, 0);
    counter_init(&twins->counters[1], cluster, cluster->shards - 1);
}

static void hang_up(struct twin_client *client)
{
    talk_hang_up(&client->talk);
    *client = (struct twin_client){0};
}

void twins_hang_up(struct twins *twins, int node)
{
    for (size_t i = 0; i < COUNT_OF(twins->clients); i++) {
        if (twins->clients[i].talk.home == node)
            hang_up(&twins->clients[i]);
    }
}

static void receive(struct twin_client *client, struct cluster *cluster)
{
    struct bytes reply;
    uint64_t value;
    while (talk_next_reply(&client->talk, &reply)) {
        client->missing_replies--;
        cluster_trace(cluster, "node %d: twins, read %llu: %.*s", client->talk.home + 1,
                      (unsigned long long)client->reads, (int)reply.size - 2, reply.data);
        if (reply.data[0] != '$' || !talk_parse_number(reply, &value))
            continue;
        if (value < client->highest)
            cluster_violation(cluster, "L15: node %d returns %llu after %llu for the other twin",
                              client->talk.home + 1, (unsigned long long)value,
                              (unsigned long long)client->highest);
        client->highest = value;
        cluster->modes.checked++;
    }
}

static void send_next(struct twins *twins, struct twin_client *client, struct prng *prng)
{
    struct buf *out = &client->talk.unsent;
    if (client != twins->clients) {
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
    for (size_t i = 0; twins->are_drawn && i < COUNT_OF(twins->clients); i++) {
        struct twin_client *client = &twins->clients[i];
        if (client->talk.client == NULL &&
            (cluster->is_quiet || !talk_connect(&client->talk, cluster, prng, 0)))
            continue;
        receive(client, cluster);
        if (server_client_is_closed(client->talk.client) || cluster->is_quiet) {
            hang_up(client);
            continue;
        }
        if (client->missing_replies == 0)
            send_next(twins, client, prng);
        talk_send(&client->talk);
    }
}

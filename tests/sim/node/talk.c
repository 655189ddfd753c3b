#include "talk.h"

#include "base/util/number.h"
#include "cluster.h"
#include "op.h"
#include "server/server.h"

bool talk_connect(struct talk *talk, struct cluster *cluster, struct prng *prng, uint32_t shard)
{
    int origin = prng_below(prng, 2) == 0 ? cluster_leader(cluster, shard) : -1;
    if (origin < 0)
        origin = (int)prng_below(prng, (uint64_t)cluster->node_count);
    return talk_connect_to(talk, cluster, origin);
}

bool talk_connect_to(struct talk *talk, struct cluster *cluster, int origin)
{
    ASSERT(talk->client == NULL);
    if (!cluster->nodes[origin].is_running)
        return false;
    talk->origin = origin;
    talk->client = server_client_new(node_server(cluster->nodes[origin].world.node));
    return true;
}

void talk_hang_up(struct talk *talk)
{
    if (talk->client != NULL)
        server_client_free(talk->client);
    buf_free(&talk->unsent);
    buf_free(&talk->received);
    *talk = (struct talk){0};
}

void talk_send(struct talk *talk)
{
    if (talk->unsent.size > 0 && server_client_add_input(talk->client, buf_bytes(&talk->unsent)))
        buf_clear(&talk->unsent);
}

bool talk_next_reply(struct talk *talk, struct bytes *reply)
{
    if (talk->taken > 0)
        buf_consume(&talk->received, talk->taken);
    (void)server_client_read_output(talk->client, &talk->received);
    talk->taken = reply_size(buf_bytes(&talk->received));
    *reply = bytes_of(talk->received.data, talk->taken);
    return talk->taken > 0;
}

bool talk_parse_number(struct bytes reply, uint64_t *number)
{
    struct bytes text;
    int64_t value = 0;
    if (reply_starts(reply, "*1\r\n"))
        reply = bytes_of(reply.data + 4, reply.size - 4);
    bool is_number = reply_starts(reply, "$-1\r\n") || reply_starts(reply, "_\r\n") ||
                     (reply_starts(reply, ":") && reply_take_count(&reply, &value)) ||
                     (reply_take_bulk(&reply, &text) && number_parse_i64(text, &value));
    *number = (uint64_t)value;
    return is_number;
}

#include "porter.h"

#include "base/util/number.h"
#include "cluster.h"
#include "server/server.h"

enum { SEND_CHANCE = 100000, LISTS = 3 };

void porters_init(struct porters *porters)
{
    porters->are_drawn = true;
}

static void start_again(struct porters *porters)
{
    talk_hang_up(&porters->sender.talk);
    for (int i = 0; i < PORTER_RECEIVERS; i++)
        talk_hang_up(&porters->receivers[i].talk);
    *porters = (struct porters){.are_drawn = porters->are_drawn, .round = porters->round + 1};
}

void porters_hang_up(struct porters *porters, int node)
{
    bool is_hit = porters->sender.talk.origin == node;
    for (int i = 0; i < PORTER_RECEIVERS; i++)
        is_hit |= porters->receivers[i].talk.origin == node;
    if (is_hit)
        start_again(porters);
}

static void send_parcels(struct porters *porters, struct prng *prng)
{
    struct buf *out = &porters->sender.talk.unsent;
    uint32_t round = porters->round, list = (uint32_t)prng_below(prng, LISTS);
    uint64_t form = prng_below(prng, 3);
    porters->under_way = form == 2 ? 3 : 1;
    porters->sender.missing_replies = form == 0 ? 1 : form == 1 ? 2 : 4;
    if (form == 0) {
        buf_printf(out, "RPUSH box%u.%u %u\r\n", round, list, ++porters->parcel);
    } else if (form == 1) {
        buf_printf(out, "RPUSH depot%u %u\r\nLMOVE depot%u box%u.%u LEFT LEFT\r\n", round,
                   ++porters->parcel, round, round, list);
    } else {
        porters->parcel += 2;
        buf_printf(out, "MULTI\r\nRPUSH box%u.%u %u\r\nRPUSH box%u.%u %u\r\nEXEC\r\n", round, list,
                   porters->parcel - 1, round, (uint32_t)prng_below(prng, LISTS), porters->parcel);
    }
}

static void take_parcel(struct porters *porters, struct cluster *cluster, struct bytes reply)
{
    struct bytes rest = reply, key, text;
    int64_t count;
    uint64_t parcel;
    if (!reply_starts(rest, "*2\r\n") || !reply_take_count(&rest, &count) ||
        !reply_take_bulk(&rest, &key) || !reply_take_bulk(&rest, &text) ||
        !number_parse_u64(text, &parcel) || porters->parcel - parcel > 1 ||
        (porters->under_way >> (porters->parcel - parcel) & 1) == 0)
        cluster_violation(cluster, "a porter gets no parcel that is under way: %.*s",
                          (int)reply.size, (const char *)reply.data);
    porters->under_way &= ~(1U << (porters->parcel - parcel));
    cluster->modes.checked++;
}

/* Returns false after an error. */
static bool receive(struct porters *porters, struct porter *porter, struct cluster *cluster)
{
    struct bytes reply;
    while (talk_next_reply(&porter->talk, &reply)) {
        if (reply.data[0] == '-' || memmem(reply.data, reply.size, "\r\n-", 3) != NULL)
            return false;
        porter->missing_replies--;
        if (porter != &porters->sender)
            take_parcel(porters, cluster, reply);
    }
    return !server_client_is_closed(porter->talk.client);
}

static void step_porter(struct porters *porters, struct porter *porter, struct cluster *cluster)
{
    struct prng *prng = &cluster->modes.prng;
    uint32_t round = porters->round;
    if (porter->talk.client == NULL && !talk_connect(&porter->talk, cluster, prng, 0))
        return;
    if (!receive(porters, porter, cluster)) {
        start_again(porters);
        return;
    }
    if (porter->missing_replies == 0 && porter != &porters->sender) {
        uint32_t first = (uint32_t)prng_below(prng, LISTS);
        porter->missing_replies = 1;
        buf_printf(&porter->talk.unsent, "BLPOP box%u.%u box%u.%u box%u.%u 0\r\n", round, first,
                   round, (first + 1) % LISTS, round, (first + 2) % LISTS);
    } else if (porter->missing_replies == 0 && porters->under_way == 0 && !cluster->is_quiet &&
               prng_chance(prng, SEND_CHANCE)) {
        send_parcels(porters, prng);
    }
    talk_send(&porter->talk);
}

void porters_step(struct porters *porters, struct cluster *cluster)
{
    if (!porters->are_drawn)
        return;
    if (cluster->is_quiet && porters_are_idle(porters)) {
        start_again(porters); /* The receivers must not stay blocked. */
        porters->are_drawn = false;
        return;
    }
    step_porter(porters, &porters->sender, cluster);
    for (int i = 0; i < PORTER_RECEIVERS; i++)
        step_porter(porters, &porters->receivers[i], cluster);
}

bool porters_are_idle(const struct porters *porters)
{
    return porters->under_way == 0 && porters->sender.missing_replies == 0;
}

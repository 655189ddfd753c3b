#include "courier.h"

#include "base/number.h"
#include "cluster.h"
#include "server/server.h"

enum { SEND_CHANCE = 100000, LISTS = 3 };

void couriers_init(struct couriers *couriers)
{
    couriers->are_drawn = true;
}

static void start_again(struct couriers *couriers)
{
    talk_hang_up(&couriers->sender.talk);
    for (int i = 0; i < COURIER_RECEIVERS; i++)
        talk_hang_up(&couriers->receivers[i].talk);
    *couriers = (struct couriers){.are_drawn = couriers->are_drawn, .round = couriers->round + 1};
}

void couriers_hang_up(struct couriers *couriers, int node)
{
    bool is_hit = couriers->sender.talk.home == node;
    for (int i = 0; i < COURIER_RECEIVERS; i++)
        is_hit |= couriers->receivers[i].talk.home == node;
    if (is_hit)
        start_again(couriers);
}

static void send_parcels(struct couriers *couriers, struct prng *prng)
{
    struct buf *out = &couriers->sender.talk.unsent;
    uint32_t round = couriers->round, list = (uint32_t)prng_below(prng, LISTS);
    uint64_t form = prng_below(prng, 3);
    couriers->under_way = form == 2 ? 3 : 1;
    couriers->sender.missing_replies = form == 0 ? 1 : form == 1 ? 2 : 4;
    if (form == 0) {
        buf_printf(out, "RPUSH box%u.%u %u\r\n", round, list, ++couriers->parcel);
    } else if (form == 1) {
        buf_printf(out, "RPUSH depot%u %u\r\nLMOVE depot%u box%u.%u LEFT LEFT\r\n", round,
                   ++couriers->parcel, round, round, list);
    } else {
        couriers->parcel += 2;
        buf_printf(out, "MULTI\r\nRPUSH box%u.%u %u\r\nRPUSH box%u.%u %u\r\nEXEC\r\n", round, list,
                   couriers->parcel - 1, round, (uint32_t)prng_below(prng, LISTS),
                   couriers->parcel);
    }
}

static void take_parcel(struct couriers *couriers, struct cluster *cluster, struct bytes reply)
{
    struct bytes rest = reply, key, text;
    int64_t count;
    uint64_t parcel;
    if (!reply_starts(rest, "*2\r\n") || !reply_take_count(&rest, &count) ||
        !reply_take_bulk(&rest, &key) || !reply_take_bulk(&rest, &text) ||
        !number_parse_u64(text, &parcel) || couriers->parcel - parcel > 1 ||
        (couriers->under_way >> (couriers->parcel - parcel) & 1) == 0)
        cluster_violation(cluster, "a courier gets no parcel that is under way: %.*s",
                          (int)reply.size, (const char *)reply.data);
    couriers->under_way &= ~(1U << (couriers->parcel - parcel));
    cluster->modes.checked++;
}

/* Returns false after an error. */
static bool receive(struct couriers *couriers, struct courier *courier, struct cluster *cluster)
{
    struct bytes reply;
    while (talk_next_reply(&courier->talk, &reply)) {
        if (reply.data[0] == '-' || memmem(reply.data, reply.size, "\r\n-", 3) != NULL)
            return false;
        courier->missing_replies--;
        if (courier != &couriers->sender)
            take_parcel(couriers, cluster, reply);
    }
    return !server_client_is_closed(courier->talk.client);
}

static void step_courier(struct couriers *couriers, struct courier *courier,
                         struct cluster *cluster)
{
    struct prng *prng = &cluster->modes.prng;
    uint32_t round = couriers->round;
    if (courier->talk.client == NULL && !talk_connect(&courier->talk, cluster, prng, 0))
        return;
    if (!receive(couriers, courier, cluster)) {
        start_again(couriers);
        return;
    }
    if (courier->missing_replies == 0 && courier != &couriers->sender) {
        uint32_t first = (uint32_t)prng_below(prng, LISTS);
        courier->missing_replies = 1;
        buf_printf(&courier->talk.unsent, "BLPOP box%u.%u box%u.%u box%u.%u 0\r\n", round, first,
                   round, (first + 1) % LISTS, round, (first + 2) % LISTS);
    } else if (courier->missing_replies == 0 && couriers->under_way == 0 && !cluster->is_quiet &&
               prng_chance(prng, SEND_CHANCE)) {
        send_parcels(couriers, prng);
    }
    talk_send(&courier->talk);
}

void couriers_step(struct couriers *couriers, struct cluster *cluster)
{
    if (!couriers->are_drawn)
        return;
    if (cluster->is_quiet && couriers_are_idle(couriers)) {
        start_again(couriers); /* The receivers must not stay blocked. */
        couriers->are_drawn = false;
        return;
    }
    step_courier(couriers, &couriers->sender, cluster);
    for (int i = 0; i < COURIER_RECEIVERS; i++)
        step_courier(couriers, &couriers->receivers[i], cluster);
}

bool couriers_are_idle(const struct couriers *couriers)
{
    return couriers->under_way == 0 && couriers->sender.missing_replies == 0;
}

#include "juggler.h"

#include "cluster.h"
#include "op.h"
#include "server/server.h"

enum { SEND_CHANCE = 300000, NAMES = 3, TTL_MS_MAX = 300, PADDING_MAX = 400 };

/* A '#' is the digit of a key, '~' a time to live, and '?' a value. */
static const char *const commands[] = {
    "SET js# ? PX ~",
    "MSET js# ? js# ?",
    "MGET js# js# js#",
    "RENAME js# js#",
    "PEXPIRE js# ~",
    "GETEX js# PX ~",
    "BITOP OR js# js# js#",
    "DEL js# je# jh#",
    "EXISTS js# jz# jh# je#",
    "SADD je# ? ? ? ? ? 0 1",
    "SMOVE je# je# 0",
    "SINTERSTORE je# je# je#",
    "SUNION je# je#",
    "PEXPIRE je# ~",
    "HSET jh# a ? b ? c ? d ? e ?",
    "HPEXPIRE jh# ~ FIELDS 2 a c",
    "HGETALL jh#",
    "RENAME jh# jh#",
    "COPY jh# jh# REPLACE",
    "ZADD jz# ~ a ~ b ~ c ~ d ~ ?",
    "ZUNIONSTORE jz# 2 jz# je#",
    "ZMPOP 2 jz# jz# MIN COUNT 3",
    "PEXPIRE jz# ~",
    "XADD jx# MAXLEN 6 * f ?",
    "XREAD STREAMS jx# jx# 0 0",
    "RENAME jx# jx#",
    "PEXPIRE jx# ~",
    "SORT je# ALPHA BY js* GET js* STORE jl#",
    "RPOPLPUSH jl# jl#",
    "BLPOP jl# jl# 0.05",
    "PEXPIRE jl# ~",
    "MOVE js# 5",
    "COPY je# je# DB 5 REPLACE",
    "EVAL \"redis.call('HGETALL','jh#') return redis.call('SET','js#','?','PX',~)\" 0",
};

void jugglers_init(struct jugglers *jugglers)
{
    jugglers->are_drawn = true;
}

static void hang_up(struct juggler *juggler)
{
    talk_hang_up(&juggler->talk);
    *juggler = (struct juggler){0};
}

void jugglers_hang_up(struct jugglers *jugglers, int node)
{
    for (int i = 0; i < JUGGLERS; i++) {
        if (jugglers->all[i].talk.origin == node)
            hang_up(&jugglers->all[i]);
    }
}

static void add_command(struct buf *out, struct prng *prng)
{
    for (const char *at = commands[prng_below(prng, COUNT_OF(commands))]; *at != '\0'; at++) {
        if (*at == '#')
            buf_printf(out, "%d", (int)prng_below(prng, NAMES));
        else if (*at == '~')
            buf_printf(out, "%d", (int)prng_between(prng, 1, TTL_MS_MAX));
        else if (*at == '?')
            buf_printf(out, "%0*d", (int)prng_below(prng, PADDING_MAX), (int)prng_below(prng, 9));
        else
            buf_append_u8(out, (uint8_t)*at);
    }
    buf_append_string(out, "\r\n");
}

static void ask_something(struct juggler *juggler, struct prng *prng)
{
    struct buf *out = &juggler->talk.unsent;
    int count = (int)prng_between(prng, 1, 5);
    juggler->missing_replies = count > 1 ? count + 2 : 1;
    buf_append_string(out, count > 1 ? "MULTI\r\n" : "");
    for (int i = 0; i < count; i++)
        add_command(out, prng);
    buf_append_string(out, count > 1 ? "EXEC\r\n" : "");
}

/* DBSIZE includes expired keys that are not deleted yet. So the counts agree only if expiry makes
 * progress, although this request locks all shards again and again. */
static void ask_counts(struct juggler *juggler)
{
    juggler->is_counting = true;
    juggler->missing_replies = 4;
    buf_append_string(&juggler->talk.unsent, "MULTI\r\nDBSIZE\r\nKEYS *\r\nEXEC\r\n");
}

static bool counts_agree(struct bytes reply)
{
    int64_t replies, size, keys;
    return reply_starts(reply, "*2\r\n:") && reply_take_count(&reply, &replies) &&
           reply_take_count(&reply, &size) && reply_take_count(&reply, &keys) && size == keys;
}

/* Returns false if the client must connect again. */
static bool receive(struct jugglers *jugglers, struct juggler *juggler, struct cluster *cluster)
{
    struct bytes reply;
    while (talk_next_reply(&juggler->talk, &reply)) {
        if (memmem(reply.data, reply.size, "CROSSSLOT", 9) != NULL)
            cluster_violation(cluster, "L13: a juggler gets CROSSSLOT");
        if (memmem(reply.data, reply.size, "CLUSTERDOWN ", 12) != NULL)
            return false; /* The node may have been removed. */
        if (--juggler->missing_replies == 0 && juggler->is_counting && counts_agree(reply))
            jugglers->needs_count = false;
    }
    return !server_client_is_closed(juggler->talk.client);
}

void jugglers_step(struct jugglers *jugglers, struct cluster *cluster)
{
    struct prng *prng = &cluster->modes.prng;
    for (int i = 0; jugglers->are_drawn && i < JUGGLERS; i++) {
        struct juggler *juggler = &jugglers->all[i];
        if (juggler->talk.client == NULL && !talk_connect(&juggler->talk, cluster, prng, 0))
            continue;
        if (!receive(jugglers, juggler, cluster)) {
            hang_up(juggler);
            continue;
        }
        if (juggler->missing_replies == 0 && jugglers->needs_count && i == 0) {
            ask_counts(juggler);
        } else if (juggler->missing_replies == 0 && !cluster->is_quiet &&
                   prng_chance(prng, SEND_CHANCE)) {
            ask_something(juggler, prng);
        }
        talk_send(&juggler->talk);
    }
}

void jugglers_read_back(struct jugglers *jugglers)
{
    jugglers->needs_count = jugglers->are_drawn;
}

bool jugglers_are_idle(const struct jugglers *jugglers)
{
    bool is_idle = !jugglers->needs_count;
    for (int i = 0; i < JUGGLERS; i++)
        is_idle &= jugglers->all[i].missing_replies == 0;
    return is_idle;
}

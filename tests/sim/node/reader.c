#include "reader.h"

#include "cluster.h"
#include "op.h"
#include "server/server.h"

enum {
    LEAVE_CHANCE = 1500,
    SEND_CHANCE = 200000,
    FOLLOW_CHANCE = 20000, /* to send requests while replies are missing */
    REDIRECTED_SHARE = 3,
};

enum role {
    ROLE_OTHER, /* the reply has no value */
    ROLE_READ,
    ROLE_INCREMENT,
    ROLE_WATCH, /* a read after WATCH */
    ROLE_SWAP,  /* the transaction after ROLE_WATCH */
};

#define READ_SCRIPT "EVAL_RO \"return redis.call('GET',KEYS[1])\" 1 @\n"

/* '@' stands for the key, '#' for a number. The last reply has the value. */
static const struct form {
    enum role role;
    const char *text;
} forms[] = {
    {ROLE_SWAP, "MULTI\nSET @ #\nEXEC\n"},
    {ROLE_OTHER, "READONLY\n"},
    {ROLE_OTHER, "RESET\nREADONLY\n"},
    {ROLE_OTHER, "MULTI\nPING\nEXEC\n"},
    {ROLE_READ, "GET @\n"},
    {ROLE_READ, "GET @\n"},
    {ROLE_READ, "GET @\n"},
    {ROLE_READ, "MGET @\n"},
    {ROLE_READ, "MULTI\nGET @\nEXEC\n"},
    {ROLE_READ, READ_SCRIPT},
    {ROLE_INCREMENT, "INCR @\n"},
    {ROLE_INCREMENT, "READWRITE\nREADONLY\nINCR @\n"},
    {ROLE_INCREMENT, "MULTI\nINCR @\nEXEC\n"},
    {ROLE_INCREMENT, "EVAL \"return redis.call('INCR',KEYS[1])\" 1 @\n"},
    {ROLE_INCREMENT, "ONCE reader# INCR @\n"},
    {ROLE_WATCH, "WATCH @\nGET @\n"},
    {ROLE_WATCH, "WATCH @\n" READ_SCRIPT},
};

enum { FORM_SWAP, FORM_READONLY };

void reader_hang_up(struct reader *reader)
{
    talk_hang_up(&reader->talk);
    *reader = (struct reader){0};
}

/* ---- requests ---- */

static void ask(struct reader *reader, struct cluster *cluster, int form, uint32_t id,
                uint64_t number)
{
    ASSERT(reader->due_count < COUNT_OF(reader->due));
    struct counter *counter = &cluster->modes.counters[id];
    struct reader_due *due = &reader->due[reader->due_count++];
    *due = (struct reader_due){.form = form, .counter = id, .sent_us = cluster->now_us};
    for (const char *at = forms[form].text; *at != 0; at++) {
        if (*at == '@')
            buf_append_string(&reader->talk.unsent, counter->key);
        else if (*at == '#')
            buf_printf(&reader->talk.unsent, "%llu", (unsigned long long)number);
        else
            buf_append_u8(&reader->talk.unsent, (uint8_t)*at);
        due->replies += *at == '\n';
    }
    counter->sent += forms[form].role == ROLE_INCREMENT || forms[form].role == ROLE_SWAP;
}

/* A third of the readers never write, so that only the limit of the age keeps their reads new. */
static void ask_more(struct reader *reader, struct cluster *cluster)
{
    struct prng *prng = &cluster->modes.prng;
    bool only_reads = (reader - cluster->modes.readers) % 3 == 0;
    for (uint64_t left = prng_between(prng, 1, READER_DEPTH_MAX - reader->due_count); left > 0;
         left--) {
        int form = (int)prng_between(prng, FORM_READONLY + 1, COUNT_OF(forms) - 1);
        if (only_reads && forms[form].role != ROLE_READ)
            continue;
        ask(reader, cluster, form, (uint32_t)prng_below(prng, cluster->shards), prng_next(prng));
        if (forms[form].role == ROLE_WATCH)
            return;
    }
}

static bool may_ask(const struct reader *reader)
{
    uint32_t count = reader->due_count;
    return count == 0 ||
           (count < READER_DEPTH_MAX && forms[reader->due[count - 1].form].role != ROLE_WATCH);
}

static bool connect_reader(struct reader *reader, struct cluster *cluster)
{
    struct prng *prng = &cluster->modes.prng;
    if (!talk_connect(&reader->talk, cluster, prng, (uint32_t)prng_below(prng, cluster->shards)))
        return false;
    if (prng_below(prng, REDIRECTED_SHARE) == 0)
        server_client_disable_forwarding(reader->talk.client);
    ask(reader, cluster, FORM_READONLY, 0, 0);
    return true;
}

/* ---- replies ---- */

/* Returns the time before which every received value must be visible. */
static uint64_t visible_before_us(const struct reader *reader, const struct cluster *cluster,
                                  uint64_t sent_us)
{
    enum { DRIFT_SHARE = 500 }; /* The limit applies to the clock of the node. */
    const struct config *config = &cluster->nodes[reader->talk.origin].world.config;
    if (config->replica_read == CONFIG_REPLICA_READ_LINEARIZABLE)
        return sent_us + 1;
    uint64_t age_us = (uint64_t)config->replica_staleness_max_ms * 1000;
    age_us += age_us / DRIFT_SHARE;
    return sent_us > age_us ? sent_us - age_us : 0;
}

static void check_value(struct reader *reader, struct cluster *cluster,
                        const struct reader_due *due, uint64_t value)
{
    struct counter *counter = &cluster->modes.counters[due->counter];
    uint64_t *seen = &reader->seen[due->counter];
    uint64_t visible =
        counter_value_before(counter, visible_before_us(reader, cluster, due->sent_us));
    if (value < *seen || value < visible)
        cluster_violation(cluster,
                          "a READONLY client of node %d gets %llu for %s, but has seen %llu, and "
                          "%llu must be visible",
                          reader->talk.origin + 1, (unsigned long long)value, counter->key,
                          (unsigned long long)*seen, (unsigned long long)visible);
    *seen = value;
    enum role role = forms[due->form].role;
    if (role == ROLE_INCREMENT || role == ROLE_SWAP)
        counter_note_increment(counter, cluster, value);
    else
        counter_note_read(counter, cluster, value);
    cluster->modes.checked++;
}

/* Returns false if the connection cannot be used any more, because it may still watch a key. */
static bool judge(struct reader *reader, struct cluster *cluster, const struct reader_due *due,
                  struct bytes reply)
{
    enum role role = forms[due->form].role;
    uint64_t value = reader->swapped;
    bool has_value = role == ROLE_SWAP ? reply_starts(reply, "*1\r\n+OK")
                                       : role != ROLE_OTHER && talk_parse_number(reply, &value);
    if (has_value)
        check_value(reader, cluster, due, value);
    if (role != ROLE_WATCH)
        return true;
    if (!has_value || due->had_error)
        return false;
    reader->swapped = value + 1;
    ask(reader, cluster, FORM_SWAP, due->counter, reader->swapped);
    return true;
}

static bool receive(struct reader *reader, struct cluster *cluster)
{
    struct bytes reply;
    while (talk_next_reply(&reader->talk, &reply)) {
        if (reader->due_count == 0)
            cluster_violation(cluster, "a READONLY client gets a reply without a request");
        reader->due[0].had_error |= reply.data[0] == '-';
        if (--reader->due[0].replies > 0)
            continue;
        struct reader_due due = reader->due[0];
        memmove(reader->due, reader->due + 1, --reader->due_count * sizeof(due));
        if (!judge(reader, cluster, &due, reply))
            return false;
    }
    return !server_client_is_closed(reader->talk.client);
}

void reader_step(struct reader *reader, struct cluster *cluster)
{
    struct prng *prng = &cluster->modes.prng;
    if (reader->talk.client == NULL && (cluster->is_quiet || !connect_reader(reader, cluster)))
        return;
    if (!receive(reader, cluster) || (!cluster->is_quiet && prng_chance(prng, LEAVE_CHANCE))) {
        reader_hang_up(reader);
        return;
    }
    if (may_ask(reader) && !cluster->is_quiet &&
        prng_chance(prng, reader->due_count == 0 ? SEND_CHANCE : FOLLOW_CHANCE))
        ask_more(reader, cluster);
    talk_send(&reader->talk);
}

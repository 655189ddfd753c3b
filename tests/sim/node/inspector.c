#include "inspector.h"

#include "base/util/number.h"
#include "cluster.h"
#include "base/codec/row_key.h"
#include "base/codec/rows.h"
#include "data/keyspace/head_row.h"
#include "op.h"
#include "server/server.h"

_Static_assert((int)INSPECTOR_SHARDS_MAX >= (int)CLUSTER_SHARDS_MAX, "a key for each shard");

enum { SEND_CHANCE = 200000, ROUNDS_MAX = 30 };

/* KEYS[1] decides the first shard. The scripts use the key ARGV[1] for ARGV[2] round trips. They do
 * not declare the other keys, so each of them is locked only when it is used. */
#define ROUND_TRIPS "for _ = 1, ARGV[2] do redis.call('EXISTS', ARGV[1]) end "

static const char SLOW_WRITE[] = "redis.call('MSET', unpack(ARGV, 3)) " ROUND_TRIPS "return 1";
static const char SLOW_READ[] = "local values = {redis.call('GET', ARGV[3])} " ROUND_TRIPS
                                "for i = 4, #ARGV do values[i - 2] = redis.call('GET', ARGV[i]) "
                                "end return values";

void inspectors_init(struct inspectors *inspectors, const struct cluster *cluster)
{
    inspectors->are_drawn = true;
    for (uint32_t id = 0; id < cluster->shards; id++)
        counter_init(&inspectors->counters[id], cluster, id);
}

static void hang_up(struct inspector *inspector)
{
    talk_hang_up(&inspector->talk);
    inspector->is_waiting = false;
}

void inspectors_hang_up(struct inspectors *inspectors, int node)
{
    for (int i = 0; i < INSPECTORS; i++) {
        if (inspectors->all[i].talk.origin == node)
            hang_up(&inspectors->all[i]);
    }
}

/* Appends the script without its last arguments. Its round trips avoid the shard `idle`. */
static void begin_script(struct inspectors *inspectors, int at, struct cluster *cluster,
                         const char *script, uint32_t idle)
{
    struct prng *prng = &cluster->modes.prng;
    uint32_t first = (uint32_t)prng_below(prng, cluster->shards);
    uint32_t visited =
        (idle + (uint32_t)prng_between(prng, 1, cluster->shards - 1)) % cluster->shards;
    buf_printf(&inspectors->all[at].talk.unsent, "EVAL \"%s\" 1 {%s}inspector%d {%s}inspector%d %d",
               script, inspectors->counters[first].key, at, inspectors->counters[visited].key, at,
               (int)prng_below(prng, ROUNDS_MAX));
}

static void use_equal_keys(struct inspectors *inspectors, int at, struct cluster *cluster)
{
    struct prng *prng = &cluster->modes.prng;
    struct buf *out = &inspectors->all[at].talk.unsent;
    uint32_t from = (uint32_t)prng_below(prng, cluster->shards);
    bool writes = prng_below(prng, 2) == 0;
    if (prng_below(prng, writes ? 6 : 2) == 0)
        begin_script(inspectors, at, cluster, writes ? SLOW_WRITE : SLOW_READ, from);
    else
        buf_append_string(out, writes ? "MSET" : "MGET");
    inspectors->value += writes;
    for (uint32_t i = 0; i < cluster->shards; i++) {
        buf_printf(out, " {%s}inspected", inspectors->counters[(from + i) % cluster->shards].key);
        if (writes)
            buf_printf(out, " %u", inspectors->value);
    }
}

static void use_counters(struct inspectors *inspectors, int at, struct cluster *cluster)
{
    struct inspector *inspector = &inspectors->all[at];
    struct buf *out = &inspector->talk.unsent;
    uint32_t shard = (uint32_t)prng_below(&cluster->modes.prng, cluster->shards);
    uint64_t choice = prng_below(&cluster->modes.prng, 8);
    if (choice < 4) {
        buf_printf(out, "INCR %s", inspectors->counters[shard].key);
        return;
    }
    inspector->reads_all_counters = choice < 7;
    if (inspector->reads_all_counters)
        buf_append_string(out, "MGET");
    else
        begin_script(inspectors, at, cluster, SLOW_READ, shard);
    for (uint32_t id = 0; id < cluster->shards; id++)
        buf_printf(out, " %s",
                   inspectors->counters[inspector->reads_all_counters ? id : shard].key);
}

static void ask_something(struct inspectors *inspectors, int at, struct cluster *cluster)
{
    struct inspector *inspector = &inspectors->all[at];
    if (at < INSPECTORS_OF_EQUAL_KEYS)
        use_equal_keys(inspectors, at, cluster);
    else
        use_counters(inspectors, at, cluster);
    buf_append_string(&inspector->talk.unsent, "\r\n");
    inspector->is_waiting = true;
}

static void note_counter(struct inspectors *inspectors, uint32_t shard, const struct entry *entry)
{
    struct bytes rows = entry_rows(entry), name = bytes_of_string(inspectors->counters[shard].key);
    struct row row;
    struct row_key key;
    struct head head;
    uint64_t value;
    while (rows_next(&rows, &row) == ROWS_OK) {
        bool is_counter = row.op != ROW_DELETE && row_key_decode(row.key, &key) &&
                          key.kind == ROW_KIND_KEY && bytes_equal(key.name, name);
        if (is_counter && head_row_decode(row.value, &head) &&
            number_parse_u64(head.inlined, &value) && value > inspectors->committed[shard])
            inspectors->committed[shard] = value;
    }
}

void inspectors_note_entry(struct inspectors *inspectors, const struct entry *entry)
{
    for (uint32_t shard = 0; inspectors->are_drawn && shard < INSPECTOR_SHARDS_MAX; shard++)
        note_counter(inspectors, shard, entry);
}

/* Returns false if the reply is not that of a read: it belongs to a write, or is an error. */
static bool parse_values(struct cluster *cluster, struct bytes reply, uint64_t *values)
{
    int64_t count;
    if (!reply_starts(reply, "*") || !reply_take_count(&reply, &count))
        return false;
    for (uint32_t i = 0; i < cluster->shards; i++) {
        size_t size = reply_size(reply);
        if (count != cluster->shards || !talk_parse_number(bytes_of(reply.data, size), &values[i]))
            cluster_violation(cluster, "an inspector gets a reply without a number for each key");
        reply = bytes_of(reply.data + size, reply.size - size);
    }
    return true;
}

static void check_reply(const struct inspectors *inspectors, int at, struct cluster *cluster,
                        struct bytes reply)
{
    bool reads_all_counters = inspectors->all[at].reads_all_counters;
    uint64_t values[INSPECTOR_SHARDS_MAX];
    if (!parse_values(cluster, reply, values))
        return;
    for (uint32_t i = 0; i < cluster->shards; i++) {
        if (!reads_all_counters && values[i] != values[0])
            cluster_violation(cluster, "L13: one request reads %llu and %llu from %s",
                              (unsigned long long)values[0], (unsigned long long)values[i],
                              at < INSPECTORS_OF_EQUAL_KEYS ? "equal keys" : "one counter");
        if (reads_all_counters && values[i] > inspectors->committed[i])
            cluster_violation(cluster, "L1: MGET reads %llu in shard %u, which is not committed",
                              (unsigned long long)values[i], i);
    }
    cluster->modes.checked++;
}

/* Returns false if the client must connect again. */
static bool receive(struct inspectors *inspectors, int at, struct cluster *cluster)
{
    struct inspector *inspector = &inspectors->all[at];
    struct bytes reply;
    while (talk_next_reply(&inspector->talk, &reply)) {
        inspector->is_waiting = false;
        cluster_trace(cluster, "node %d: inspector %d gets %.*s", inspector->talk.origin + 1, at,
                      (int)reply.size - 2, reply.data);
        check_reply(inspectors, at, cluster, reply);
        if (reply_starts(reply, "-CLUSTERDOWN "))
            return false; /* The node may have been removed. */
    }
    return !server_client_is_closed(inspector->talk.client);
}

void inspectors_step(struct inspectors *inspectors, struct cluster *cluster)
{
    struct prng *prng = &cluster->modes.prng;
    for (int i = 0; inspectors->are_drawn && i < INSPECTORS; i++) {
        struct inspector *inspector = &inspectors->all[i];
        if (inspector->talk.client == NULL &&
            (cluster->is_quiet || !talk_connect(&inspector->talk, cluster, prng, 0)))
            continue;
        if (!receive(inspectors, i, cluster)) {
            hang_up(inspector);
            continue;
        }
        if (!inspector->is_waiting && !cluster->is_quiet && prng_chance(prng, SEND_CHANCE))
            ask_something(inspectors, i, cluster);
        talk_send(&inspector->talk);
    }
}

bool inspectors_are_idle(const struct inspectors *inspectors)
{
    for (int i = 0; i < INSPECTORS; i++) {
        if (inspectors->all[i].is_waiting)
            return false;
    }
    return true;
}

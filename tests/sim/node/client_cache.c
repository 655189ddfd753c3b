#include "client_cache.h"

#include <stdio.h>

#include "cluster.h"
#include "exec/state/state.h"
#include "node/internal.h"
#include "op.h"
#include "raft/group/remote.h"
#include "server/server.h"

enum { LEAVE_CHANCE = 1000, SEND_CHANCE = 200000, INCREMENT_SHARE = 8, BRIEF_SHARE = 32 };

void client_cache_hang_up(struct client_cache *cache)
{
    talk_hang_up(&cache->talk);
    *cache = (struct client_cache){0};
}

static bool connect_cache(struct client_cache *cache, struct cluster *cluster)
{
    struct prng *prng = &cluster->modes.prng;
    if (!talk_connect(&cache->talk, cluster, prng, 0))
        return false;
    cache->is_broadcast = prng_below(prng, 4) == 0;
    buf_printf(&cache->talk.unsent, "HELLO 3\nCLIENT TRACKING ON%s\n%s\n",
               cache->is_broadcast ? " BCAST PREFIX counter" : "",
               prng_below(prng, 2) == 0 ? "READONLY" : "PING");
    cache->replies = 3;
    return true;
}

/* The key has the prefix for BCAST, and the shard of the counter. */
static void read_brief_key(struct client_cache *cache, const struct counter *counter)
{
    const char *key = cache->brief_key;
    (void)snprintf(cache->brief_key, sizeof(cache->brief_key), "counter{%s}", counter->key);
    buf_printf(&cache->talk.unsent, "MULTI\nSET %s brief\nGET %s\nDEL %s\nEXEC\n", key, key, key);
    cache->request = CACHE_READS_BRIEF_KEY;
    cache->replies = 5;
}

static void ask_something(struct client_cache *cache, struct cluster *cluster)
{
    struct prng *prng = &cluster->modes.prng;
    cache->counter = (uint32_t)prng_below(prng, cluster->shards);
    cache->is_reply_invalid = false;
    struct counter *counter = &cluster->modes.counters[cache->counter];
    if (prng_below(prng, INCREMENT_SHARE) == 0) {
        buf_printf(&cache->talk.unsent, "INCR %s\n", counter->key);
        counter->sent++;
        cache->request = CACHE_INCREMENTS;
        cache->replies = 1;
    } else if (!cache->has_value[cache->counter]) {
        bool is_transaction = prng_below(prng, 4) == 0;
        buf_printf(&cache->talk.unsent, is_transaction ? "MULTI\nGET %s\nEXEC\n" : "GET %s\n",
                   counter->key);
        cache->request = CACHE_READS;
        cache->replies = is_transaction ? 3 : 1;
    } else if (prng_below(prng, BRIEF_SHARE) == 0) {
        read_brief_key(cache, counter);
    }
}

/* The message has a list of keys, or null for all keys. */
static void invalidate(struct client_cache *cache, const struct cluster *cluster,
                       struct bytes message)
{
    struct bytes word, key = {0};
    int64_t count;
    bool is_valid = reply_take_count(&message, &count) && reply_take_bulk(&message, &word);
    ASSERT(is_valid && reply_starts(word, "invalidate"));
    bool is_brief = cache->request == CACHE_READS_BRIEF_KEY;
    bool is_for_all = !reply_take_count(&message, &count);
    for (bool is_first = is_for_all; is_first || reply_take_bulk(&message, &key);
         is_first = false) {
        if (is_for_all || bytes_equal(key, bytes_of_string(cache->brief_key))) {
            cache->has_brief_value = false;
            cache->is_reply_invalid |= cache->is_broadcast && is_brief;
        }
        for (uint32_t id = 0; id < cluster->shards; id++) {
            if (!is_for_all && !bytes_equal(key, bytes_of_string(cluster->modes.counters[id].key)))
                continue;
            cache->has_value[id] = false;
            cache->is_reply_invalid |= cache->is_broadcast && !is_brief && id == cache->counter;
        }
    }
}

static void judge(struct client_cache *cache, struct cluster *cluster, struct bytes reply)
{
    struct counter *counter = &cluster->modes.counters[cache->counter];
    uint64_t value;
    if (cache->request == CACHE_READS_BRIEF_KEY) {
        cache->has_brief_value = reply_starts(reply, "*3\r\n") && !cache->is_reply_invalid;
        return;
    }
    if (cache->request == CACHE_GREETS || !talk_parse_number(reply, &value))
        return;
    if (cache->request == CACHE_INCREMENTS) {
        counter_note_increment(counter, cluster, value);
        cache->written[cache->counter] = value;
        return;
    }
    counter_note_read(counter, cluster, value);
    cache->has_value[cache->counter] = !cache->is_reply_invalid;
    cache->values[cache->counter] = value;
}

/* A follower reports the keys of a large entry in the turns after it has applied the entry. */
static bool is_reporting_changes(const struct cluster_node *node, uint32_t id)
{
    if (id >= node->world.node->exec->shard_count)
        return false;
    const struct exec_shard *es = &node->world.node->exec->shards[id];
    return es->large.entry != NULL && !shard_has_executed(es->shard, es->large.entry);
}

/* A node reads the changed keys of a remote shard at other nodes. */
static uint64_t find_known_index(const struct cluster_node *node, uint32_t id)
{
    const struct shard *shard = replicas_find(&node->world.node->replicas, id);
    return shard != NULL && shard_is_remote(shard)
               ? events_reported_index(node->world.node->exec, id)
               : node->applied[id];
}

static void check_values(const struct client_cache *cache, struct cluster *cluster)
{
    if (cache->has_brief_value)
        cluster_violation(cluster, "a client of node %d caches %s, which it has deleted",
                          cache->talk.origin + 1, cache->brief_key);
    for (uint32_t id = 0; id < cluster->shards; id++) {
        const struct counter *counter = &cluster->modes.counters[id];
        if (cache->has_value[id] && cache->values[id] < cache->written[id])
            cluster_violation(cluster, "a client of node %d caches %s from before its own write",
                              cache->talk.origin + 1, counter->key);
        if (!cache->has_value[id] || is_reporting_changes(&cluster->nodes[cache->talk.origin], id))
            continue;
        uint64_t applied =
            counter_value_up_to(counter, find_known_index(&cluster->nodes[cache->talk.origin], id));
        if (cache->values[id] < applied)
            cluster_violation(cluster, "a client of node %d still caches %llu for %s, not %llu",
                              cache->talk.origin + 1, (unsigned long long)cache->values[id],
                              counter->key, (unsigned long long)applied);
    }
}

void client_cache_step(struct client_cache *cache, struct cluster *cluster)
{
    struct prng *prng = &cluster->modes.prng;
    struct bytes reply;
    if (cache->talk.client == NULL && (cluster->is_quiet || !connect_cache(cache, cluster)))
        return;
    bool is_refused = false; /* CLIENT TRACKING fails on a node that has no leader for long. */
    while (!is_refused && talk_next_reply(&cache->talk, &reply)) {
        is_refused = cache->request == CACHE_GREETS && reply.data[0] == '-';
        if (reply.data[0] == '>')
            invalidate(cache, cluster, reply);
        else if (--cache->replies == 0)
            judge(cache, cluster, reply);
    }
    if (is_refused || server_client_is_closed(cache->talk.client) ||
        (!cluster->is_quiet && prng_chance(prng, LEAVE_CHANCE))) {
        client_cache_hang_up(cache);
        return;
    }
    if (cache->replies == 0)
        check_values(cache, cluster);
    if (cache->replies == 0 && !cluster->is_quiet && prng_chance(prng, SEND_CHANCE))
        ask_something(cache, cluster);
    talk_send(&cache->talk);
}

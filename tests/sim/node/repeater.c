#include "repeater.h"

#include "base/util/hash.h"
#include "cluster.h"
#include "exec/state/state.h"
#include "node/internal.h"
#include "op.h"
#include "server/commands/retention.h"
#include "server/server.h"

enum {
    LEAVE_CHANCE = 3000,
    FILLER_SIZE = 4000, /* more than all other clients write or delete in one turn */
    FILLER_KEYS = 64,
    /* Without maxdata: the keys need less than half of this memory, and the replies more. */
    MEMORY_MAX = 300000,
    LARGE_REPLY_SIZE = 10000,
};

void repeater_limit_nodes(struct cluster *cluster)
{
    static const int policies[] = {CONFIG_POLICY_VOLATILE_LRU,    CONFIG_POLICY_VOLATILE_LFU,
                                   CONFIG_POLICY_VOLATILE_RANDOM, CONFIG_POLICY_VOLATILE_TTL,
                                   CONFIG_POLICY_ALLKEYS_LRU,     CONFIG_POLICY_ALLKEYS_RANDOM};
    struct prng *prng = &cluster->modes.prng;
    int policy = policies[prng_below(prng, COUNT_OF(policies))];
    uint64_t maxdata = prng_below(prng, 4) == 0 ? 0 : UINT64_C(2000) << prng_below(prng, 5);
    for (int i = 0; i < cluster->node_count; i++) {
        struct config *config = &cluster->nodes[i].world.config;
        config->maxmemory_policy = policy;
        config->maxdata = maxdata;
        if (maxdata == 0)
            config->maxmemory = MEMORY_MAX;
    }
    cluster->history.has_evictions = true;
    /* The keys of the callers have no expiry, and would leave no room for any write. */
    bool evicts_all = policy == CONFIG_POLICY_ALLKEYS_LRU || policy == CONFIG_POLICY_ALLKEYS_RANDOM;
    for (int i = 0; i < cluster->caller_count && maxdata != 0 && !evicts_all; i++)
        cluster->callers[i].options.only_reads = true;
}

void repeater_hang_up(struct repeater *repeater)
{
    talk_hang_up(&repeater->talk);
    repeater->is_waiting = false;
}

/* ---- requests and replies ---- */

/* Both forms reply with the time of their execution. */
static void ask_with_token(struct repeater *repeater, bool is_large)
{
    struct buf *out = &repeater->talk.unsent;
    buf_printf(out, "ONCE repeater%d ", repeater->token);
    if (is_large)
        buf_printf(out, "EVAL \"return{redis.call('TIME'),('x'):rep(%d)}\" 1 {%d}none\n",
                   LARGE_REPLY_SIZE, repeater->token % 4);
    else
        buf_printf(out, "XADD {%d}repeated MAXLEN 1 * f v\n", repeater->token % 4);
}

static void ask_something(struct repeater *repeater, struct cluster *cluster)
{
    struct prng *prng = &cluster->modes.prng;
    bool has_maxdata = cluster->nodes[0].world.config.maxdata != 0;
    uint64_t choice = prng_below(prng, 3);
    repeater->is_waiting = true;
    if (choice == 0 && has_maxdata) {
        repeater->token = -1;
        buf_printf(&repeater->talk.unsent, "SET filler%d %0*d EX 99999\n",
                   (int)prng_below(prng, FILLER_KEYS), FILLER_SIZE, 0);
        return;
    }
    bool is_new =
        repeater->token_count == 0 || (choice < 2 && repeater->token_count < REPEATER_TOKENS_MAX);
    repeater->token =
        is_new ? repeater->token_count++ : (int)prng_below(prng, (uint64_t)repeater->token_count);
    ask_with_token(repeater, !has_maxdata);
}

static void judge(struct repeater *repeater, struct cluster *cluster, struct bytes reply)
{
    repeater->is_waiting = false;
    if (repeater->token < 0)
        return;
    uint64_t *first = &repeater->replies[repeater->token];
    bool is_refused = reply_starts(reply, "-OOM ") || reply_starts(reply, "-MISCONF ");
    if (reply.data[0] == '-' && (!is_refused || *first == 0))
        return;
    uint64_t hash = hash_bytes(reply, 0) | 1;
    if (*first != 0 && *first != hash)
        cluster_violation(cluster, "L8: the repeat of token %d gets another reply: %.*s",
                          repeater->token, reply.size < 60 ? (int)reply.size : 60,
                          (const char *)reply.data);
    cluster->modes.checked += *first != 0;
    *first = hash;
}

/* ---- the limits of the nodes ---- */

static uint64_t measure_key_memory(const struct exec *exec)
{
    uint64_t memory = 0;
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        const struct object_cache *cache = exec->shards[id].cache;
        memory += cache == NULL ? 0 : cache_memory(cache) - cache_token_memory(cache);
    }
    return memory;
}

static struct repeater_view look_at_node(const struct world *world)
{
    const struct exec *exec = world->node->exec;
    const struct exec_shard *first = &exec->shards[0];
    bool is_free = exec->shard_count == 1 && first->holder == NULL &&
                   shard_may_execute(first->shard) && exec->refusal.error == NULL;
    return (struct repeater_view){.opens = world->opens,
                                  .evicted = counters_get(exec).evicted_keys,
                                  .key_memory_max = measure_key_memory(exec),
                                  .term = is_free ? first->leadership.term : 0,
                                  .data = counters_data_size(exec)};
}

static void check_node(struct repeater_view *last, struct cluster *cluster, int node)
{
    const struct world *world = &cluster->nodes[node].world;
    struct repeater_view view = look_at_node(world);
    bool is_same_life = view.opens == last->opens;
    if (is_same_life && last->key_memory_max > view.key_memory_max)
        view.key_memory_max = last->key_memory_max;
    uint64_t maxdata = world->config.maxdata;
    struct config file = {0};
    retention_parse(buf_bytes(&world->file_values), &file);
    if (view.term != 0 && maxdata != file.maxdata)
        cluster_violation(cluster, "node %d leads with another maxdata than all files have",
                          node + 1);
    if (maxdata == 0 && view.evicted > 0 && view.key_memory_max < MEMORY_MAX / 2)
        cluster_violation(cluster, "node %d evicts keys that use only %llu bytes", node + 1,
                          (unsigned long long)view.key_memory_max);
    bool was_full = maxdata != 0 && last->data > maxdata + FILLER_SIZE / 2;
    if (is_same_life && view.term != 0 && view.term == last->term && was_full &&
        view.evicted == last->evicted && view.data >= last->data + FILLER_SIZE)
        cluster_violation(cluster, "the data of node %d grow from %llu bytes, above maxdata",
                          node + 1, (unsigned long long)last->data);
    *last = view;
}

void repeater_step(struct repeater *repeater, struct cluster *cluster)
{
    struct prng *prng = &cluster->modes.prng;
    struct bytes reply;
    for (int i = 0; i < cluster->node_count; i++) {
        if (cluster->nodes[i].is_running)
            check_node(&repeater->views[i], cluster, i);
    }
    if (repeater->talk.client == NULL &&
        (cluster->is_quiet || !talk_connect(&repeater->talk, cluster, prng, 0)))
        return;
    while (talk_next_reply(&repeater->talk, &reply))
        judge(repeater, cluster, reply);
    if (server_client_is_closed(repeater->talk.client) ||
        (!cluster->is_quiet && prng_chance(prng, LEAVE_CHANCE))) {
        repeater_hang_up(repeater);
        return;
    }
    if (!repeater->is_waiting && !cluster->is_quiet)
        ask_something(repeater, cluster);
    talk_send(&repeater->talk);
}

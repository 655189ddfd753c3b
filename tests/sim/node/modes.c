#include "modes.h"

#include "cluster.h"

_Static_assert((int)READER_COUNTERS_MAX >= (int)CLUSTER_SHARDS_MAX, "one counter in each shard");

/* Replica reads go wrong when nodes are frozen and leaders change, so half of the runs have more of
 * both. */
static void prepare_replicas(struct cluster *cluster)
{
    static const int64_t ages_ms[] = {10, 100, 500, 3000, 3600000, 3600000};
    struct prng *prng = &cluster->modes.prng;
    int64_t age_ms = ages_ms[prng_below(prng, COUNT_OF(ages_ms))];
    bool is_linearizable = prng_below(prng, 4) == 0;
    for (int i = 0; i < cluster->node_count; i++) {
        struct config *config = &cluster->nodes[i].world.config;
        config->replica_staleness_max_ms = age_ms;
        if (is_linearizable)
            config->replica_read = CONFIG_REPLICA_READ_LINEARIZABLE;
        config->maxmemory_policy = CONFIG_POLICY_NOEVICTION; /* The counters must stay. */
        config->maxdata = 0;
    }
    cluster->history.has_evictions = false;
    if (!cluster->storm.is_drawn && prng_below(prng, 2) == 0) {
        cluster->options.pause = 2000;
        cluster->options.transfer = 10000;
    }
    for (uint32_t id = 0; id < cluster->shards; id++)
        counter_init(&cluster->modes.counters[id], cluster, id);
}

void modes_init(struct cluster *cluster, enum mode mode)
{
    if (mode == MODE_EVICTION && cluster->storm.is_drawn)
        return; /* The callers of a storm do not accept the error OOM. */
    cluster->modes.mode = mode;
    cluster->modes.prng = prng_init(cluster->seed * 31 + 17);
    if (mode == MODE_REPLICAS)
        prepare_replicas(cluster);
    if (mode == MODE_EVICTION)
        repeater_limit_nodes(cluster);
}

void modes_fini(struct cluster *cluster)
{
    cluster_trace(cluster, "mode %d: %llu replies were checked", (int)cluster->modes.mode,
                  (unsigned long long)cluster->modes.checked);
    for (int i = 0; i < cluster->node_count; i++)
        modes_hang_up(cluster, i);
    for (uint32_t id = 0; id < cluster->shards; id++)
        counter_fini(&cluster->modes.counters[id]);
}

void modes_step(struct cluster *cluster)
{
    struct modes *modes = &cluster->modes;
    for (int i = 0; modes->mode == MODE_REPLICAS && i < MODES_READERS; i++)
        reader_step(&modes->readers[i], cluster);
    for (int i = 0; modes->mode == MODE_REPLICAS && i < MODES_CACHES; i++)
        cache_step(&modes->caches[i], cluster);
    if (modes->mode == MODE_EVICTION)
        repeater_step(&modes->repeater, cluster);
}

void modes_hang_up(struct cluster *cluster, int node)
{
    struct modes *modes = &cluster->modes;
    for (int i = 0; i < MODES_READERS; i++) {
        if (modes->readers[i].talk.home == node)
            reader_hang_up(&modes->readers[i]);
    }
    for (int i = 0; i < MODES_CACHES; i++) {
        if (modes->caches[i].talk.home == node)
            cache_hang_up(&modes->caches[i]);
    }
    if (modes->repeater.talk.home == node)
        repeater_hang_up(&modes->repeater);
}

bool modes_are_idle(const struct cluster *cluster)
{
    const struct modes *modes = &cluster->modes;
    bool is_waiting = modes->repeater.is_waiting;
    for (int i = 0; i < MODES_READERS; i++)
        is_waiting |= modes->readers[i].due_count > 0;
    for (int i = 0; i < MODES_CACHES; i++)
        is_waiting |= modes->caches[i].replies > 0;
    return !is_waiting;
}

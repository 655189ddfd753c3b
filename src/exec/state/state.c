#include "exec/state/state.h"

#include "base/codec/slot.h"
#include "base/util/mem.h"
#include "base/util/stable_array.h"
#include "exec/state/effects.h"
#include "exec/state/events.h"
#include "exec/state/large_entry.h"
#include "exec/state/schedule.h"
#include "router/slots/slot_map.h"

struct exec_shard *exec_state_add_shard(struct exec *exec)
{
    uint32_t id = exec->shard_count++;
    exec->env.has_many_shards = id > 0;
    struct exec_shard *es = &exec->shards[id];
    *es = (struct exec_shard){.exec = exec, .shard = replicas_get(exec->replicas, id), .id = id};
    es->activity.turn = exec->activity.turn; /* There is no time before the first turn. */
    es->cache = cache_new(exec->hash_seed);
    es->catalog = es->cache->catalog;
    es->watches = es->cache->signals.watches;
    es->waiters = es->cache->signals.waiters;
    struct slot_range slots = slot_map_range(exec->slot_map, id);
    cache_set_shard(es->cache,
                    (struct cache_shard){.slot_rules = exec->slot_map->rules,
                                         .first_slot = slots.first,
                                         .last_slot = slots.last,
                                         .applied_index = shard_applied_index(es->shard),
                                         .has_rows_in_memory = exec->limits.has_rows_in_memory});
    es->split_version = slot_map_last_split_version(exec->slot_map, id);
    locking_init(es);
    list_init(&es->queue);
    return es;
}

struct exec *exec_state_new(const struct exec_options *options, struct call_env env)
{
    ASSERT(options->replicas->shard_count > 0 && options->replicas->shard_count <= EXEC_SHARDS_MAX);
    struct exec *exec = mem_zero(sizeof(*exec));
    exec->shards = stable_array_new(EXEC_SHARDS_MAX, sizeof(*exec->shards));
    exec->gates = stable_array_new(EXEC_SHARDS_MAX, sizeof(*exec->gates));
    exec->replicas = options->replicas;
    exec->activity.turn = 1;
    exec->table = options->table;
    exec->readers = options->readers;
    exec->freer = options->freer;
    exec->migrate = options->migrate;
    exec->log = options->log;
    exec->slot_map = options->slot_map;
    exec->hash_seed = options->hash_seed;
    exec->measure_us = options->measure_us;
    exec->prng = prng_init(options->seed);
    exec->env = env;
    exec->limits = options->limits;
    request_queues_init(&exec->queues);
    list_init(&exec->blocked.all);
    list_init(&exec->locking.waiting);
    while (exec->shard_count < options->replicas->shard_count)
        (void)exec_state_add_shard(exec);
    exec_set_limits(exec, options->limits);
    return exec;
}

static void free_shard(struct exec_shard *es)
{
    ASSERT(es->holder == NULL);
    large_entry_forget(es);
    hash_index_fini(&es->blocking.tokens);
    buf_free(&es->blocking.postponed);
    cache_free(es->cache);
    locking_free(es);
    events_free_queue(es);
    remote_shard_fini(&es->remote);
    effects_drop(es);
    unfinished_free(es);
}

void exec_state_free(struct exec *exec)
{
    for (uint32_t id = 0; id < exec->shard_count; id++)
        free_shard(&exec->shards[id]);
    buf_free(&exec->locking.scratch);
    buf_free(&exec->outbox.items);
    mem_free(exec->blocked.deadlines);
    stable_array_free(exec->shards);
    stable_array_free(exec->gates);
    mem_free(exec);
}

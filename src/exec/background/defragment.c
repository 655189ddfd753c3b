#include "exec/background/defragment.h"

#include "exec/background/background.h"
#include "exec/state/state.h"
#include "exec/task/offload.h"

enum {
    /* Examining an object takes about half a microsecond, so a pass uses a tenth of the processor
     * time. */
    OBJECTS_PER_MS = 200,
    URGENT_PER_MS = 800,
    OBJECTS_PER_TURN_MAX = 4000,
};

void defragment_begin(struct exec *exec, bool is_urgent)
{
    if (exec->background->defragmentation.is_active)
        return;
    exec->background->defragmentation =
        (struct defragmentation){.is_active = true,
                                 .continued_us = exec->now.boot_us,
                                 .objects_per_ms = is_urgent ? URGENT_PER_MS : OBJECTS_PER_MS};
}

bool defragment_is_active(const struct exec *exec)
{
    return exec->background->defragmentation.is_active;
}

static uint64_t unused_pool_memory_of_shard(const struct exec_shard *es)
{
    return exec_is_lent(es) ? 0 : cache_unused_pool_memory(es->cache);
}

uint64_t defragment_unused_memory(const struct exec *exec)
{
    return exec_sum_of_shards(exec, unused_pool_memory_of_shard);
}

/* Moves on to the next database, and after the last one to the next shard. */
static void end_database(struct exec *exec)
{
    struct defragmentation *pass = &exec->background->defragmentation;
    pass->cursor = 0;
    const struct keyspace *next =
        cache_keyspace_from(exec->shards[pass->shard].cache, pass->database + 1);
    pass->database = next != NULL ? next->database : 0;
    pass->shard += pass->database == 0;
    pass->is_active = pass->shard < exec->shard_count;
}

void defragment_continue(struct exec *exec)
{
    struct defragmentation *pass = &exec->background->defragmentation;
    uint64_t left = (exec->now.boot_us - pass->continued_us) / 1000 * pass->objects_per_ms;
    if (!pass->is_active || left == 0)
        return;
    pass->continued_us = exec->now.boot_us;
    left = left < OBJECTS_PER_TURN_MAX ? left : OBJECTS_PER_TURN_MAX;
    while (pass->is_active && left > 0) {
        struct exec_shard *es = &exec->shards[pass->shard];
        exec_activate(es);
        /* A suspended task or a helper thread may have pointers to objects or values. */
        if (es->holder != NULL || offload_count(es) > 0)
            return;
        struct keyspace *keyspace = cache_keyspace(es->cache, pass->database);
        uint64_t count = left < keyspace->table.count ? left : keyspace->table.count;
        if (count == 0 || !cache_defragment(es->cache, keyspace, &pass->cursor, count))
            end_database(exec);
        left -= count;
    }
}

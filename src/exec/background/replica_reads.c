#include "exec/background/replica_reads.h"

#include "base/codec/slot.h"
#include "exec/background/background.h"
#include "exec/load/load.h"
#include "exec/state/leader.h"
#include "router/forward/origin.h"
#include "router/forward/read_sample.h"

static void sample_command(const struct exec_shard *es, int database, const struct queued *command)
{
    struct command_key_list list;
    if ((command->command->runs & RUN_NO_TOUCH) != 0)
        return;
    command_key_list_init(&list, command->command, command->argv, command->argc);
    for (int i = 0; i < list.count && origin_samples_reads(es->exec->origin, es->id); i++) {
        if ((list.keys[i].flags & KEY_NOT_KEY) == 0)
            origin_sample_read(es->exec->origin, es->id, (uint32_t)database,
                               command->argv[list.keys[i].position]);
    }
    command_key_list_fini(&list);
}

void replica_reads_sample(const struct exec_shard *es, const struct request *request)
{
    const struct origin *origin = es->exec->origin;
    if (origin == NULL || request->keeps_access || !origin_samples_reads(origin, es->id))
        return;
    struct queued only = {request->command, request->argv, request->argc};
    const struct queued *commands = request->queue == NULL ? &only : request->queue;
    int count = request->queue == NULL ? 1 : request->queue_count;
    for (int i = 0; i < count && origin_samples_reads(origin, es->id); i++)
        sample_command(es, request->database, &commands[i]);
}

/* Only an object records its use. So the head of a cold key is loaded if it could be evicted. */
static void use_key(struct exec_shard *es, struct keyspace *keyspace, struct bytes key)
{
    struct object_cache *cache = es->cache;
    uint16_t slot = slot_of_key(cache->slot_rules, key);
    if (slot < cache->first_slot || slot > cache->last_slot || cache->policy.ignores_reads)
        return;
    uint64_t order = cache_key_order(cache, slot, key);
    struct object *object;
    enum cache_found found = cache_find(cache, keyspace, order, key, CACHE_HEAD, &object);
    if (found == CACHE_PRESENT)
        cache_touch_object(cache, object, prng_next(&es->exec->prng));
    else if (found == CACHE_COLD && cache->policy.is_evicting)
        (void)loader_load_key(es, keyspace, order, key, object, false);
}

bool replica_reads_use_sample(struct exec *exec, uint32_t shard, struct bytes sample)
{
    struct exec_shard *es = &exec->shards[shard];
    exec_activate(es);
    uint32_t database;
    struct bytes key;
    if (!leader_may_change_shard(es))
        return !exec_leads(es);
    background_note_uses(es);
    while (read_sample_next(&sample, &database, &key)) {
        if (database < DATABASE_MAX)
            use_key(es, cache_keyspace(es->cache, (int)database), key);
    }
    return true;
}

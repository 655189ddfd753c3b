/* The indexes in indexes.h. */
#include "commands/service/indexes.h"

#include "commands/core/call_run.h"

void service_index_key(struct call *c, struct bytes key, uint32_t index)
{
    struct object *object = call_find_again(c, key);
    if (object != NULL && cache_index_key(c->shard.cache, c->shard.keyspace, object, index))
        call_note_change(c);
}

bool service_read_index(struct call *c, const struct index_range *range, struct buf *rows,
                        bool *is_complete)
{
    ASSERT(range->rows_max > 0 && c->shard.keyspace->has_index_rows);
    if (c->is_aborted)
        return false;
    call_clear_lookups(c);
    return c->env->read_index(c, range, rows, is_complete);
}

uint16_t service_first_slot(const struct call *c)
{
    const struct object_cache *cache = c->shard.cache;
    return slot_spreads_services(cache->slot_rules) ? cache->first_slot : 0;
}

uint16_t service_last_slot(const struct call *c)
{
    const struct object_cache *cache = c->shard.cache;
    return slot_spreads_services(cache->slot_rules) ? cache->last_slot : SLOT_COUNT - 1;
}

/* In a large table, each search for a key would wait for memory twice. */
static void prefetch_keys(const struct call *c, const struct bytes *keys, size_t count)
{
    const struct object_cache *cache = c->shard.cache;
    const struct keyspace *keyspace = c->shard.keyspace;
    uint64_t orders[128];
    count = count < COUNT_OF(orders) ? count : COUNT_OF(orders);
    for (size_t i = 0; i < count; i++) {
        orders[i] = cache_key_order(cache, keyspace_slot_of_key(cache, keyspace, keys[i]), keys[i]);
        table_prefetch(&keyspace->table, orders[i]);
    }
    for (size_t i = 0; i < count; i++)
        (void)table_prefetch_object(&keyspace->table, orders[i]);
}

void service_load_keys(struct call *c, const struct bytes *keys, size_t count)
{
    if (c->is_aborted)
        return;
    prefetch_keys(c, keys, count);
    if (c->shard.keyspace->is_complete)
        return;
    call_clear_lookups(c);
    c->env->load_keys(c, keys, count);
}

void service_release_key(struct call *c, struct bytes key)
{
    struct object_cache *cache = c->shard.cache;
    struct keyspace *keyspace = c->shard.keyspace;
    call_clear_lookups(c);
    if (!c->is_aborted)
        (void)cache_drop_key(
            cache, keyspace,
            cache_key_order(cache, keyspace_slot_of_key(cache, keyspace, key), key), key);
}

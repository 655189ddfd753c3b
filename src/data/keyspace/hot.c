/* Creates and frees the hot memory of a shard, and finds its objects. */
#include "data/keyspace/hot.h"

#include "base/codec/slot.h"
#include "base/util/hash.h"
#include "base/util/mutants.h"
#include "data/keyspace/ahead_order.h"
#include "data/keyspace/database_rows.h"
#include "data/keyspace/hot_internal.h"
#include "data/keyspace/records.h"

/* Creates the keyspace of an empty database. It is complete in memory, because it has no keys. */
struct keyspace *hot_keyspace_new(uint32_t id, int database)
{
    ASSERT(database >= 0 && database < KEYSPACE_COUNT);
    ASSERT((database >= DATABASE_COUNT) == keyspace_id_is_internal(id));
    struct keyspace *keyspace = mem_zero(sizeof(*keyspace));
    keyspace->id = id;
    keyspace->database = database;
    keyspace->is_complete = true;
    object_pool_init(&keyspace->pool);
    key_filter_init(&keyspace->filter);
    return keyspace;
}

struct hot *hot_new(uint64_t hash_seed)
{
    struct hot *hot = mem_zero(sizeof(*hot));
    hot->last_slot = SLOT_COUNT - 1;
    hot->is_replica = true;
    hot->hash_seed = hash_seed;
    hot->env = type_env_default(hash_seed);
    hot->ring = mem_zero(HOT_RING_MIN * sizeof(*hot->ring));
    hot->ring_mask = HOT_RING_MIN - 1;
    hot->head = hot->open_from = hot->tail = 1;
    signals_init(&hot->signals, hash_seed);
    hot->records = records_new();
    hot->pages = hot_pages_new();
    for (int i = 0; i < KEYSPACE_COUNT; i++) {
        hot->applied_ids[i] = keyspace_initial_id(i);
        hot->databases[i] = hot_keyspace_new(hot->applied_ids[i], i);
    }
    hot->next_id = hot->applied_next_id = DATABASE_COUNT + 1;
    ASSERT(hot->databases[DATABASE_COUNT - 1]->id < hot->next_id);
    return hot;
}

void hot_set_shard(struct hot *hot, struct hot_shard shard)
{
    ASSERT(shard.first_slot <= shard.last_slot && hot->released == 0);
    hot->slot_rules = shard.slot_rules;
    hot->first_slot = shard.first_slot;
    hot->last_slot = shard.last_slot;
    hot->released = shard.applied_index;
    hot->is_only_copy = shard.is_memory_only;
}

void hot_free(struct hot *hot)
{
    if (hot == NULL)
        return;
    ASSERT(hot->head <= hot->tail);
    for (int i = 0; i < KEYSPACE_COUNT; i++)
        garbage_add_keyspace(&hot->garbage, hot->databases[i]);
    garbage_free(&hot->garbage);
    signals_fini(&hot->signals);
    ahead_order_free(hot->ahead_order);
    hot_set_change_stream(hot, false);
    records_free(hot->records);
    hot_pages_free(hot->pages);
    cold_uses_free(hot->cold_uses);
    mem_free(hot->flushes.at);
    buf_free(&hot->open_rows);
    buf_free(&hot->savepoint.objects);
    buf_free(&hot->savepoint.rows);
    buf_free(&hot->savepoint.key_rows);
    mem_free(hot->held.slots);
    mem_free(hot->ring);
    mem_free(hot);
}

uint64_t key_order(uint64_t hash_seed, uint16_t slot, struct bytes key)
{
    ASSERT(slot < SLOT_COUNT);
    return (uint64_t)slot << 48 | hash_bytes(key, hash_seed) >> 16;
}

uint64_t hot_key_order(const struct hot *hot, uint16_t slot, struct bytes key)
{
    return key_order(hot->hash_seed, slot, key);
}

/* The hash seed stays the same, because every K row contains a hash. */
void hot_set_encoding_limits(struct hot *hot, const struct type_env *env)
{
    hot->env = *env;
    hot->env.hash_seed = hot->hash_seed;
}

struct keyspace *hot_find_keyspace(const struct hot *hot, uint32_t id)
{
    for (int i = 0; i < KEYSPACE_COUNT; i++) {
        if (hot->databases[i]->id == id)
            return hot->databases[i];
    }
    return NULL;
}

/* Returns the result of hot_find for an object that is in memory. */
static enum hot_found classify_object(const struct object *object, enum hot_need need)
{
    switch ((enum object_state)object->state) {
    case OBJECT_ABSENT:
        return HOT_MISSING;
    case OBJECT_LOADED:
        return HOT_PRESENT;
    case OBJECT_HEAD:
        return need == HOT_HEAD ? HOT_PRESENT : HOT_COLD;
    case OBJECT_LOADING:
    case OBJECT_LOADING_BODY:
        return HOT_COLD;
    }
    UNREACHABLE();
}

enum hot_found hot_find(struct hot *hot, struct keyspace *keyspace, uint64_t order,
                        struct bytes key, enum hot_need need, struct object **object)
{
    ASSERT(hot->databases[keyspace->database] == keyspace); /* the keyspace was not flushed */
    *object = table_find(&keyspace->table, order, key);
    /* While this node was a replica, it removed expired elements from memory only
     * (hot_hide_expired_elements). As the leader it must delete their rows, so the value is loaded
     * again. */
    if (*object != NULL && (*object)->is_pruned && !hot->is_replica) {
        hot_object_drop(hot, keyspace, *object);
        keyspace->is_complete = false;
        *object = NULL;
    }
    if (*object != NULL)
        return classify_object(*object, need);
    /* HOT_MISSING must not be returned just because keyspace->keys is 0. A command that creates two
     * keys would find the first key missing. Then keys is 1, and the command would find the second
     * key cold, although neither key exists. */
    if (keyspace->is_complete)
        return HOT_MISSING;
    if (!key_filter_may_have(&keyspace->filter, order))
        return HOT_MISSING;
    return HOT_COLD;
}

/* Every reply also waits for the newest flush or swap of databases, because such an entry changes
 * the content of all keys. */
uint64_t hot_object_change_index(const struct hot *hot, const struct keyspace *keyspace,
                                 const struct object *object)
{
    uint64_t gate = hot->map_index > hot->released ? hot->map_index : 0;
    if (object == NULL || !object->is_ahead || object_is_held(object) ||
        NODE_MUTANT(reads_ignore_ahead))
        return gate;
    const struct hot_slot *slot = &hot->ring[object->ahead & hot->ring_mask];
    ASSERT(slot->object == object && slot->keyspace == keyspace);
    return slot->index > gate ? slot->index : gate;
}

uint64_t hot_last_change_index(const struct hot *hot)
{
    ASSERT(hot->head <= hot->open_from && hot->open_from <= hot->tail);
    uint64_t newest = hot->map_index;
    if (hot->tail > hot->head && hot->ring[(hot->tail - 1) & hot->ring_mask].index > newest)
        newest = hot->ring[(hot->tail - 1) & hot->ring_mask].index;
    return newest > hot->released ? newest : 0;
}

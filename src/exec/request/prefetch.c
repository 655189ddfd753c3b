/* Fetches keys from memory or from the disk before their requests are executed
 * (server/request/lookup.h). */
#include "exec/request/prefetch.h"

#include "base/codec/slot.h"
#include "commands/core/call_run.h"
#include "data/registry/types.h"
#include "exec/load/load.h"
#include "exec/state/state.h"
#include "router/slots/slot_map.h"

enum { CACHE_LINE_SIZE = 64 };

static struct exec_shard *shard_of(const struct exec *exec, uint64_t order)
{
    return exec_shard_of_slot(exec, (uint16_t)(order >> 48));
}

uint32_t prefetch_shard_of_key(const struct exec *exec, const struct exec_hashed_key *hashed)
{
    return shard_of(exec, hashed->order)->id;
}

/* Returns NULL while a helper thread uses the keyspace. */
static struct keyspace *find_keyspace(const struct exec_shard *es, int database)
{
    ASSERT(database >= 0 && database < DATABASE_MAX);
    return es->cache == NULL ? NULL : cache_keyspace(es->cache, database);
}

void prefetch_table(const struct exec *exec, int database, struct bytes key,
                    struct exec_hashed_key *hashed)
{
    hashed->order = key_order(exec->hash_seed, slot_of_key(exec->slot_map->rules, key), key);
    hashed->key = key;
    const struct keyspace *keyspace = find_keyspace(shard_of(exec, hashed->order), database);
    if (keyspace != NULL && exec->shard_count == 1)
        table_prefetch(&keyspace->table, hashed->order);
    else if (keyspace != NULL && keyspace->table.roots != NULL)
        __builtin_prefetch(&keyspace->table.roots[hashed->order % TABLE_PARTS]);
}

void prefetch_place(const struct exec *exec, int database, const struct exec_hashed_key *hashed)
{
    const struct keyspace *keyspace = find_keyspace(shard_of(exec, hashed->order), database);
    if (keyspace != NULL)
        table_prefetch(&keyspace->table, hashed->order);
}

/* A suspended task may be in the middle of an edit, during which the pointer of an object to its
 * value is not valid. So no object of a shard that a task holds is returned. */
const struct object *prefetch_object(struct exec *exec, int database,
                                     const struct exec_hashed_key *hashed)
{
    ASSERT(hashed->key.data != NULL);
    struct exec_shard *es = shard_of(exec, hashed->order);
    const struct keyspace *keyspace = find_keyspace(es, database);
    if (keyspace == NULL)
        return NULL;
    const struct object *object = table_prefetch_object(&keyspace->table, hashed->order);
    if (object != NULL || keyspace->is_complete)
        return es->holder == NULL ? object : NULL;
    key_filter_prefetch(&keyspace->filter, hashed->order);
    loader_prefetch_row(es, keyspace, hashed->order, hashed->key);
    return NULL;
}

static void prefetch_beginning(const uint8_t *memory)
{
    __builtin_prefetch(memory);
    __builtin_prefetch(memory + CACHE_LINE_SIZE);
}

static void prefetch_content(const struct object *object)
{
    if (object->encoding != ENCODING_VALUE || object->state != OBJECT_LOADED)
        return;
    const struct value *value = object_tail_pointer(object);
    size_t offset = type_of(value->type)->content_offset;
    if (offset == 0 || value_is_paged(value))
        return;
    const uint8_t *content;
    memcpy(&content, (const uint8_t *)value + offset, sizeof(content));
    if (content != NULL)
        prefetch_beginning(content);
}

/* Each loop reads the memory that the step before it has requested for all objects. So the cache
 * misses of all objects overlap. */
void prefetch_values(const struct object *const *objects, size_t count)
{
    bool has_values = false;
    for (size_t i = 0; i < count; i++) {
        const struct object *object = objects[i];
        if (object->encoding != ENCODING_VALUE && object->encoding != ENCODING_SEPARATE)
            continue;
        prefetch_beginning(object_tail_pointer(object));
        has_values |= object->encoding == ENCODING_VALUE;
    }
    for (size_t i = 0; i < count && has_values; i++)
        prefetch_content(objects[i]);
}

void prefetch_from_disk(struct exec *exec, int database, const struct queued *command,
                        const struct exec_hashed_key *hashed)
{
    struct exec_shard *es = shard_of(exec, hashed->order);
    struct command_key key;
    struct object *object;
    int count = command_find_keys(command->command, command->argv, command->argc, &key, 1);
    if (count <= 0 || (key.flags & KEY_NOT_KEY) != 0 || !leader_may_change_shard(es))
        return;
    struct keyspace *keyspace = find_keyspace(es, database);
    if (cache_find(es->cache, keyspace, hashed->order, hashed->key, CACHE_HEAD, &object) !=
            CACHE_COLD ||
        object != NULL)
        return;
    bool needs_value = call_needs_values(command->command, command->argv, command->argc);
    loader_load_key_ahead(es, keyspace, hashed->order, hashed->key,
                          load_replaces_key(&key, count, needs_value));
}

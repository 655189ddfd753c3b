/* Creating, finding and freeing the objects of hot memory.
 *
 * Each object is one allocation: header, expiry time if there is one, key, and a tail. The tail
 * contains the value or points to it. hot_change_layout changes this layout. If the object moves,
 * hot_change_layout also updates the references to it in the table and in the ring. */
#include "keyspace/hot.h"

#include "base/hash.h"
#include "base/mutants.h"
#include "keyspace/ahead_order.h"
#include "keyspace/database_rows.h"
#include "keyspace/hot_internal.h"
#include "keyspace/records.h"
#include "keyspace/slot.h"
#include "types/all/types.h"

/* Creates the keyspace of an empty database. It is complete in memory, because it has no keys. */
struct keyspace *hot_keyspace_new(uint32_t id, int database)
{
    ASSERT(database >= 0 && database < HOT_KEYSPACES);
    ASSERT((database >= HOT_DATABASES) == hot_is_internal_id(id));
    struct keyspace *keyspace = mem_zero(sizeof(*keyspace));
    keyspace->id = id;
    keyspace->database = database;
    keyspace->is_complete = true;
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
    for (int i = 0; i < HOT_KEYSPACES; i++) {
        hot->applied_ids[i] = database_initial_keyspace_id(i);
        hot->databases[i] = hot_keyspace_new(hot->applied_ids[i], i);
    }
    hot->next_id = hot->applied_next_id = HOT_DATABASES + 1;
    ASSERT(hot->databases[HOT_DATABASES - 1]->id < hot->next_id);
    return hot;
}

void hot_set_shard(struct hot *hot, struct hot_shard shard)
{
    ASSERT(shard.first_slot <= shard.last_slot && hot->released == 0);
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
    for (int i = 0; i < HOT_KEYSPACES; i++)
        garbage_add_keyspace(&hot->garbage, hot->databases[i]);
    garbage_free(&hot->garbage);
    signals_fini(&hot->signals);
    ahead_order_free(hot->ahead_order);
    hot_set_change_stream(hot, false);
    records_free(hot->records);
    hot_pages_free(hot->pages);
    cold_uses_free(hot->cold_uses);
    mem_free(hot->flushed);
    buf_free(&hot->open_rows);
    buf_free(&hot->savepoint.objects);
    buf_free(&hot->savepoint.rows);
    buf_free(&hot->savepoint.key_rows);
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
    for (int i = 0; i < HOT_KEYSPACES; i++) {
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
    if (object == NULL || !hot_is_ahead(hot, object) || NODE_MUTANT(reads_ignore_ahead))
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

/* ---- objects ---- */

struct object *hot_object_new(struct keyspace *keyspace, uint64_t order, struct bytes key,
                              size_t room)
{
    ASSERT(key.size <= OBJECT_KEY_MAX && order >> 48 < SLOT_COUNT);
    size_t size = sizeof(struct object) + key.size + room;
    struct object *object = mem_alloc(size + (size == sizeof(struct object)));
    memset(object, 0, sizeof(*object));
    object->order = order;
    object->key_size = (uint32_t)key.size;
    if (key.size > 0)
        memcpy(object->data, key.data, key.size);
    keyspace->memory += mem_size(object);
    table_insert(&keyspace->table, object);
    return object;
}

/* A short string may be an integer, which needs eight bytes. */
size_t hot_room_for_string(struct bytes value, int64_t expire_ms)
{
    size_t expiry_size = expire_ms != 0 ? sizeof(expire_ms) : 0;
    if (value.size > STRING_EMBEDDED_MAX)
        return expiry_size + sizeof(struct string_raw *);
    bool may_be_int = value.size <= STRING_INT_TEXT_MAX && value.size > sizeof(int64_t);
    return expiry_size + (may_be_int ? sizeof(int64_t) : value.size);
}

size_t hot_object_tail_size(const struct object *object)
{
    switch ((enum object_encoding)object->encoding) {
    case ENCODING_NONE:
        return 0;
    case ENCODING_EMBEDDED:
        return object->value_size;
    case ENCODING_INT:
        return sizeof(int64_t);
    case ENCODING_RAW:
    case ENCODING_VALUE:
        return sizeof(void *);
    }
    UNREACHABLE();
}

struct object *hot_move_object(struct hot *hot, struct keyspace *keyspace, struct object *object,
                               size_t size)
{
    ASSERT(size >= sizeof(*object) + object->key_size);
    struct object *moved = mem_alloc(size);
    size_t used = sizeof(*object) + object_key_offset(object) + object->key_size +
                  hot_object_tail_size(object);
    memcpy(moved, object, used < size ? used : size);
    table_replace(&keyspace->table, object, moved);
    if (hot_is_ahead(hot, object))
        hot->ring[object->ahead & hot->ring_mask].object = moved;
    keyspace->memory += mem_size(moved);
    keyspace->memory -= mem_size(object);
    mem_free(object);
    return moved;
}

struct object *hot_change_layout(struct hot *hot, struct keyspace *keyspace, struct object *object,
                                 bool has_expire, size_t tail_size, size_t tail_keep)
{
    ASSERT(tail_keep <= tail_size);
    size_t shift_from = object_key_offset(object);
    size_t shift_to = has_expire ? sizeof(int64_t) : 0;
    size_t keep = object->key_size + tail_keep;
    size_t needed = sizeof(*object) + shift_to + object->key_size + tail_size;
    if (needed == sizeof(*object))
        needed++;
    size_t room = mem_size(object);
    ASSERT(sizeof(*object) + shift_from + keep <= room);
    bool fits = needed <= room;
    if (fits && shift_from != shift_to) {
        memmove(object->data + shift_to, object->data + shift_from, keep);
        object->has_expire = has_expire; /* move_object uses has_expire to compute the size */
    }
    if (fits && room <= 2 * needed + 64)
        return object;
    /* If the new layout does not fit, the object is first moved with its old layout, and its
     * content is shifted afterwards. So the new memory must have room for both layouts. */
    size_t larger =
        needed > sizeof(*object) + shift_from + keep ? needed : sizeof(*object) + shift_from + keep;
    struct object *moved = hot_move_object(hot, keyspace, object, fits ? needed : larger);
    if (!fits && shift_from != shift_to)
        memmove(moved->data + shift_to, moved->data + shift_from, keep);
    moved->has_expire = has_expire;
    return moved;
}

/* Frees a value, or adds it to the garbage if it is large: freeing many elements takes
 * milliseconds, so a helper thread does it. */
void hot_free_detached_value(struct hot *hot, struct keyspace *keyspace, struct value *value)
{
    size_t memory = value_memory(value);
    ASSERT(memory <= keyspace->memory);
    keyspace->memory -= memory;
    bool is_paged = value_is_paged(value);
    if (is_paged)
        hot_remove_paged_value(keyspace, value);
    if (memory >= HOT_GARBAGE_SIZE || (value->count >= HOT_GARBAGE_COUNT && !is_paged))
        garbage_add_value(&hot->garbage, value);
    else
        value_free(value);
}

/* Frees the value of an object. A large value is added to the garbage, which a helper thread
 * frees. */
void hot_value_free(struct hot *hot, struct keyspace *keyspace, struct object *object)
{
    if (object->encoding == ENCODING_VALUE)
        hot_free_detached_value(hot, keyspace, object_tail_pointer(object));
    if (object->encoding == ENCODING_RAW) {
        struct string_raw *raw = object_tail_pointer(object);
        ASSERT(string_raw_memory(raw) <= keyspace->memory);
        keyspace->memory -= string_raw_memory(raw);
        if (string_raw_pages(raw) != NULL)
            paged_values_remove(keyspace->paged, string_raw_pages(raw));
        if (string_raw_memory(raw) >= HOT_GARBAGE_SIZE)
            garbage_add_string(&hot->garbage, raw);
        else
            string_raw_free(raw);
    }
    object->encoding = ENCODING_NONE;
    object->value_size = 0;
}

void hot_object_drop(struct hot *hot, struct keyspace *keyspace, struct object *object)
{
    ASSERT(!hot_is_ahead(hot, object));
    hot_value_free(hot, keyspace, object);
    table_remove(&keyspace->table, object);
    size_t size = mem_size(object);
    ASSERT(size <= keyspace->memory);
    keyspace->memory -= size;
    mem_free(object);
}

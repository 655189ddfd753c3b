/* Measures the memory of objects, drops objects that can be loaded again, and chooses the keys that
 * are evicted.
 *
 * There is no LRU list, which would cost 16 bytes per object and a change for each read. Instead,
 * some random objects are compared, and the one that the policy needs least is chosen. */
#include "base/util/prng.h"
#include "data/keyspace/head_row.h"
#include "data/keyspace/hot_internal.h"
#include "data/registry/types.h"

enum {
    PAGE_OUT_SAMPLE = 5, /* number of objects compared for each dropped one */
    VICTIM_SAMPLE_MAX = 64,
    VICTIM_BATCH = 16,
    /* If few keys have an expiry, this many objects are examined to find some of them. */
    VICTIM_TRIES_MAX = 1024,
    VICTIM_TRIES_WITHOUT_ROWS = 16,
    /* The search ends after this many samples in a row without an object that may be dropped. Then
     * nearly all objects are ahead. */
    PAGE_OUT_MISSES_MAX = 64,
    /* A value with more pages in memory loses single pages (hot_drop_pages), and not all at
     * once. */
    PAGE_OUT_PAGES_MAX = 8,
};

uint64_t hot_memory(const struct hot *hot)
{
    uint64_t memory = 0;
    for (uint32_t rest = hot->used_keyspaces; rest != 0;) {
        const struct keyspace *keyspace = hot_next_used_keyspace(hot, &rest);
        memory += keyspace->memory + keyspace->table.memory;
    }
    return memory;
}

uint64_t hot_unused_pool_memory(const struct hot *hot)
{
    uint64_t unused = 0;
    for (int i = 0; i < KEYSPACE_COUNT; i++)
        unused += hot->databases[i]->pool.unused;
    return unused;
}

uint64_t hot_token_memory(const struct hot *hot)
{
    return hot->databases[KEYSPACE_TOKENS]->memory + hot->databases[KEYSPACE_TOKENS]->table.memory;
}

/* Uses the bytes of a string and not its encoding, because the encoding may change when the string
 * is loaded again. */
uint64_t hot_recorded_size(const struct object *object)
{
    if (!object_is_present(object))
        return 0;
    char scratch[STRING_INT_TEXT_MAX];
    uint64_t size = HEAD_ROW_KEY_OVERHEAD + object_key_size(object) +
                    (object->has_expire ? sizeof(int64_t) : 0);
    if (object->encoding == ENCODING_VALUE)
        return size + object_value_size(object);
    if (object->encoding == ENCODING_RAW)
        return size + ((const struct string_raw *)object_tail_pointer(object))->size;
    return size + string_value(object, scratch).size;
}

/* The size in N rows counts HEAD_ROW_KEY_OVERHEAD for each key. This number belongs to the format,
 * but is more than a key needs. A cache of short values would evict keys while it has memory. */
static uint64_t data_size_of(const struct keyspace *keyspace)
{
    enum { TABLE_BYTES = 10, EXCESS = HEAD_ROW_KEY_OVERHEAD - sizeof(struct object) - TABLE_BYTES };
    int64_t size = keyspace->size - keyspace->keys * EXCESS;
    return size > 0 ? (uint64_t)size : 0;
}

uint64_t hot_data_size(const struct hot *hot)
{
    uint64_t size = 0;
    for (uint32_t rest = hot->used_keyspaces & ~(UINT32_C(1) << KEYSPACE_TOKENS); rest != 0;)
        size += data_size_of(hot_next_used_keyspace(hot, &rest));
    return size;
}

struct hot_key_counts hot_count_keys(const struct hot *hot)
{
    struct hot_key_counts counts = {0};
    for (int i = 0; i < DATABASE_COUNT; i++) {
        const struct keyspace *keyspace = hot->databases[i];
        counts.all += keyspace->keys;
        counts.in_memory += (int64_t)keyspace->table.count;
        counts.expiring += keyspace->expiring;
    }
    return counts;
}

void hot_set_policy(struct hot *hot, const struct hot_policy *policy)
{
    ASSERT(policy->samples > 0 || !policy->is_evicting);
    hot->policy = *policy;
    if (policy->is_evicting && hot->cold_uses == NULL)
        hot->cold_uses = mem_zero(sizeof(*hot->cold_uses));
    if (policy->is_evicting)
        return;
    cold_uses_free(hot->cold_uses);
    hot->cold_uses = NULL;
}

struct hot_filters hot_filter_statistics(const struct hot *hot)
{
    struct hot_filters sum = {0};
    for (int i = 0; i < KEYSPACE_COUNT; i++) {
        const struct key_filter *filter = &hot->databases[i]->filter;
        sum.memory += key_filter_memory(filter);
        sum.incomplete += filter->complete == NULL || filter->gaps.size > 0;
        sum.keys += filter->complete != NULL ? filter_count(filter->complete) : 0;
    }
    return sum;
}

/* True if the object can be loaded again from its rows: it has no changes that are not applied, and
 * it is not being loaded now. In the memory-only mode there are no rows. */
static bool can_reload_object(const struct hot *hot, const struct object *object)
{
    return !hot->is_only_copy && !object->is_ahead && object->state != OBJECT_LOADING &&
           object->state != OBJECT_LOADING_BODY;
}

static bool may_drop_object(const struct hot *hot, const struct object *object)
{
    return can_reload_object(hot, object) && object->pins == 0;
}

static bool may_page_out_object(const struct hot *hot, const struct object *object)
{
    return may_drop_object(hot, object) &&
           (hot_paged_of(object) == NULL ||
            paged_page_count(hot_paged_of(object)) <= PAGE_OUT_PAGES_MAX);
}

/* Chooses one of the first `count` keyspaces at random, weighted by its number of objects in
 * memory. Returns NULL if there are none. With DATABASE_COUNT, no internal keyspace is chosen. */
static struct keyspace *choose_random_keyspace(const struct hot *hot, int count, struct prng *prng)
{
    uint64_t total = 0;
    for (int i = 0; i < count; i++)
        total += hot->databases[i]->table.count;
    if (total == 0)
        return NULL;
    uint64_t at = prng_below(prng, total);
    for (int i = 0; i < count; i++) {
        if (at < hot->databases[i]->table.count)
            return hot->databases[i];
        at -= hot->databases[i]->table.count;
    }
    UNREACHABLE();
}

/* Returns a number that is higher if the object should be removed earlier. */
static uint64_t removal_score(const struct hot *hot, const struct object *object)
{
    bool needs_size = hot->policy.order == HOT_ORDER_DENSITY;
    return use_score(&hot->policy, hot->clock, hot_access(hot, object),
                     needs_size ? hot_recorded_size(object) : 0);
}

/* Drops an object to save memory. The keyspace is then not complete in memory, unless the object
 * was a tombstone. */
static void page_out_object(struct hot *hot, struct keyspace *keyspace, struct object *object)
{
    ASSERT(can_reload_object(hot, object));
    if (object->state != OBJECT_ABSENT)
        keyspace->is_complete = false;
    if (hot->cold_uses != NULL && object->state != OBJECT_ABSENT && !keyspace_is_internal(keyspace))
        cold_uses_record(hot->cold_uses, &hot->policy, hot->clock, object->order,
                         (uint64_t)keyspace->keys, hot_access(hot, object));
    hot_object_drop(hot, keyspace, object);
}

/* ---- eviction ---- */

bool hot_may_evict_object(const struct hot *hot, const struct object *object)
{
    return hot->policy.is_evicting &&
           (object->state == OBJECT_LOADED || object->state == OBJECT_HEAD) && object->pins == 0 &&
           !object_is_held(object) && (object->has_expire || !hot->policy.only_expiring);
}

/* Returns a number that is higher if the key should be evicted earlier. */
static uint64_t eviction_score(const struct hot *hot, const struct object *object, uint64_t random)
{
    if (hot->policy.order == HOT_ORDER_RANDOM)
        return random;
    if (hot->policy.order == HOT_ORDER_EXPIRY)
        return UINT64_MAX - (uint64_t)object_expire_ms(object);
    return removal_score(hot, object);
}

/* Returns how many keys are compared to choose `wanted` victims. Redis compares maxmemory-samples
 * new keys for each victim, and up to 16 keys that it remembers from earlier samples. Without this
 * memory, one victim needs twice as many keys for the same hit ratio. Several victims are chosen
 * from one sample, so only the first one needs more keys. */
static uint32_t sample_size(const struct hot_policy *policy, uint32_t wanted)
{
    ASSERT(policy->samples > 0 && wanted > 0);
    uint32_t samples = policy->samples < VICTIM_SAMPLE_MAX ? policy->samples : VICTIM_SAMPLE_MAX;
    return samples * (wanted + 1);
}

/* ---- samples of objects ---- */

struct victim_list {
    struct hot_victim *victims; /* the highest score first */
    uint32_t count, max;
    uint32_t compared;
    bool is_for_eviction; /* false: the objects will leave memory, but their keys remain */
};

/* Adds an object to the list if it is one of the best victims so far, and not in the list yet. */
static void offer_victim(struct victim_list *list, const struct hot_victim *victim)
{
    list->compared++;
    if (list->count == list->max && victim->score <= list->victims[list->max - 1].score)
        return;
    for (uint32_t i = 0; i < list->count; i++) {
        if (list->victims[i].object == victim->object)
            return;
    }
    uint32_t at = list->count < list->max ? list->count++ : list->max - 1;
    for (; at > 0 && list->victims[at - 1].score < victim->score; at--)
        list->victims[at] = list->victims[at - 1];
    list->victims[at] = *victim;
}

/* Offers some random objects of a keyspace. */
static void offer_random_objects(const struct hot *hot, struct prng *prng,
                                 struct keyspace *keyspace, struct victim_list *list)
{
    struct object *objects[VICTIM_BATCH];
    table_random_objects(&keyspace->table, prng, objects, VICTIM_BATCH);
    for (int i = 0; i < VICTIM_BATCH; i++) {
        bool is_allowed = list->is_for_eviction ? hot_may_evict_object(hot, objects[i])
                                                : may_page_out_object(hot, objects[i]);
        if (!is_allowed)
            continue;
        struct hot_victim victim = {.object = objects[i], .keyspace = keyspace};
        victim.score = list->is_for_eviction ? eviction_score(hot, objects[i], prng_next(prng))
                                             : removal_score(hot, objects[i]);
        offer_victim(list, &victim);
    }
}

uint32_t hot_choose_victims(const struct hot *hot, uint64_t random, uint32_t wanted,
                            struct hot_victim *victims)
{
    ASSERT(hot->policy.is_evicting && !hot->is_replica);
    ASSERT(wanted > 0 && wanted <= HOT_VICTIMS_MAX);
    struct prng prng = prng_init(random);
    struct victim_list list = {.victims = victims, .max = wanted, .is_for_eviction = true};
    uint32_t size = sample_size(&hot->policy, wanted);
    uint32_t tries = hot->policy.only_expiring ? VICTIM_TRIES_MAX : 4 * size;
    if (hot->is_only_copy)
        tries *= VICTIM_TRIES_WITHOUT_ROWS; /* The keys cannot be found by their T rows. */
    for (uint32_t i = 0; i < tries && list.compared < size; i += VICTIM_BATCH) {
        struct keyspace *keyspace = choose_random_keyspace(hot, DATABASE_COUNT, &prng);
        if (keyspace == NULL)
            break;
        offer_random_objects(hot, &prng, keyspace, &list);
    }
    return list.count;
}

/* ---- paging out ---- */

struct dropped {
    uint64_t objects, bytes;
};

/* Returns about how many objects have this many bytes, but at most HOT_VICTIMS_MAX. */
static uint32_t count_objects_with_size(const struct hot *hot, uint64_t bytes)
{
    uint64_t count = 1;
    for (int i = 0; i < KEYSPACE_COUNT; i++)
        count += hot->databases[i]->table.count;
    uint64_t wanted = bytes / (hot_memory(hot) / count + 1) + 1;
    return wanted < HOT_VICTIMS_MAX ? (uint32_t)wanted : HOT_VICTIMS_MAX;
}

/* Drops at most `wanted` objects of a sample, until *dropped has about `bytes`. `only` is the
 * keyspace of the sample; NULL: all. */
static void page_out_sample(struct hot *hot, struct keyspace *only, struct prng *prng,
                            uint32_t wanted, uint64_t bytes, struct dropped *dropped)
{
    struct hot_victim victims[HOT_VICTIMS_MAX];
    struct victim_list list = {.victims = victims, .max = wanted};
    for (uint32_t i = 0; i < wanted * PAGE_OUT_SAMPLE; i += VICTIM_BATCH) {
        struct keyspace *keyspace =
            only != NULL ? only : choose_random_keyspace(hot, KEYSPACE_COUNT, prng);
        if (keyspace != NULL && keyspace->table.count > 0)
            offer_random_objects(hot, prng, keyspace, &list);
    }
    for (uint32_t i = 0; i < list.count && dropped->bytes < bytes; i++) {
        struct keyspace *keyspace = victims[i].keyspace;
        uint64_t before = keyspace->memory;
        page_out_object(hot, keyspace, victims[i].object);
        ASSERT(keyspace->memory < before);
        dropped->bytes += before - keyspace->memory;
        dropped->objects++;
    }
}

static uint64_t page_out_samples(struct hot *hot, struct keyspace *only, uint64_t bytes,
                                 uint32_t tries, uint64_t random)
{
    struct prng prng = prng_init(random);
    struct dropped dropped = {0};
    uint32_t misses = 0;
    while (tries > 0 && dropped.bytes < bytes && misses < PAGE_OUT_MISSES_MAX) {
        uint32_t wanted = count_objects_with_size(hot, bytes - dropped.bytes);
        uint64_t before = dropped.objects;
        wanted = wanted < tries ? wanted : tries;
        page_out_sample(hot, only, &prng, wanted, bytes, &dropped);
        misses = dropped.objects == before ? misses + 1 : 0;
        tries -= wanted;
    }
    return dropped.objects;
}

uint64_t hot_page_out_objects(struct hot *hot, uint64_t bytes, uint32_t tries, uint64_t random)
{
    return page_out_samples(hot, NULL, bytes, tries, random);
}

uint64_t hot_page_out_tokens(struct hot *hot, uint64_t bytes, uint32_t tries, uint64_t random)
{
    return page_out_samples(hot, hot->databases[KEYSPACE_TOKENS], bytes, tries, random);
}

bool hot_drop_key(struct hot *hot, struct keyspace *keyspace, uint64_t order, struct bytes key)
{
    struct object *object = table_find(&keyspace->table, order, key);
    if (object == NULL || !can_reload_object(hot, object))
        return false;
    page_out_object(hot, keyspace, object);
    return true;
}

/* The table must not change while it is iterated, so the objects are collected first. */
uint64_t hot_page_out_all(struct hot *hot)
{
    uint64_t count = 0;
    for (int i = 0; i < KEYSPACE_COUNT; i++) {
        struct keyspace *keyspace = hot->databases[i];
        struct buf clean = {0};
        uint64_t cursor = 0;
        for (struct object *object; (object = table_next(&keyspace->table, &cursor)) != NULL;) {
            if (may_drop_object(hot, object))
                buf_append(&clean, bytes_of(&object, sizeof(struct object *)));
        }
        for (size_t at = 0; at < clean.size; at += sizeof(struct object *)) {
            struct object *object;
            memcpy(&object, clean.data + at, sizeof(struct object *));
            page_out_object(hot, keyspace, object);
            count++;
        }
        buf_free(&clean);
    }
    return count;
}

uint64_t hot_object_memory(const struct object *object)
{
    uint64_t memory = object_allocated_size(object);
    if (object->encoding == ENCODING_RAW)
        memory += string_raw_memory(object_tail_pointer(object));
    else if (object->encoding == ENCODING_SEPARATE)
        memory += mem_size(object_tail_pointer(object));
    else if (object->encoding == ENCODING_VALUE)
        memory += value_memory(object_tail_pointer(object));
    return memory;
}

/* Returns the id of the element rows from which the value of a head is loaded. */
static uint64_t id_of_head(const struct object *object)
{
    if (object->type == TYPE_STRING)
        return ((const struct string_raw *)object_tail_pointer(object))->object_id;
    return ((const struct value *)object_tail_pointer(object))->object_id;
}

/* Checks all objects of a keyspace. Returns the sum of their memory, which must equal
 * keyspace->memory. A page fault may suspend an edit, whose growth is accounted at its end. */
static uint64_t check_objects(const struct hot *hot, const struct keyspace *keyspace)
{
    const struct edit *edit = hot->pages->edit;
    uint64_t cursor = 0, memory = 0;
    for (struct object *object; (object = table_next(&keyspace->table, &cursor)) != NULL;) {
        memory += hot_object_memory(object);
        if (edit != NULL && edit->object == object)
            memory = memory - value_memory(edit->value) + edit->memory_before;
        if (object->state == OBJECT_HEAD || object->state == OBJECT_LOADING_BODY)
            ASSERT(id_of_head(object) != 0); /* No object of hot_load_victim was left. */
        ASSERT(hot_ring_position(hot, object) < hot->tail);
        if (object->is_ahead)
            ASSERT(hot_slot_of(hot, object)->object == object);
    }
    return memory;
}

void hot_check_invariants(const struct hot *hot)
{
    ASSERT(hot->head <= hot->open_from && hot->open_from <= hot->tail);
    for (int i = 0; i < KEYSPACE_COUNT; i++) {
        const struct keyspace *keyspace = hot->databases[i];
        table_check(&keyspace->table);
        ASSERT(keyspace->database == i && keyspace->expiring <= keyspace->keys);
        ASSERT(check_objects(hot, keyspace) == keyspace->memory);
        ASSERT(keyspace->size >= 0);
        if ((hot->used_keyspaces >> i & 1) == 0)
            ASSERT(keyspace->table.memory == 0 && keyspace->size == 0 && !keyspace->counts_changed);
        if (keyspace->filter.complete != NULL && !hot->is_updating_filters)
            ASSERT(filter_count(keyspace->filter.complete) == (uint64_t)keyspace->keys_applied);
    }
    for (uint64_t at = hot->head; at < hot->tail; at++) {
        const struct hot_slot *slot = &hot->ring[at & hot->ring_mask];
        ASSERT(slot->object == NULL || hot_ring_position(hot, slot->object) == at);
        ASSERT(at == hot->head || hot->ring[(at - 1) & hot->ring_mask].index <= slot->index);
    }
}

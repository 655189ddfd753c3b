#include "exec/warm/preloader.h"

#include <stdlib.h>

#include "base/codec/slot.h"
#include "base/util/mem.h"
#include "exec/background/budget.h"
#include "exec/load/load.h"
#include "exec/warm/key_uses.h"
#include "router/forward/read_sample.h"

enum {
    /* No load starts while this many reads are in progress, including those for clients. */
    LOADS_MAX = 32,
    HEAD_SIZE_MAX = 4096, /* memory of a listed key with the largest K row */
    REPLACING_MAX = 256,  /* keys of one list that may be loaded into a full memory */
    REPLACING_SHARE = 16, /* the value of such a key has at most this part of maxmemory */
};

#define KEPT_SHARE 0.75 /* a key replaces objects if it belongs to this best share of them */

struct wanted_key {
    struct key_use use; /* points into preloader.uses */
    uint64_t order;
    uint64_t score;
    uint32_t access;
    bool may_replace;
    bool is_loading_value;
    uint64_t reserved; /* memory that the active load will need */
};

struct preloader {
    struct exec *exec;
    struct exec_shard *es;
    struct buf uses;
    struct wanted_key *wanted; /* the lowest score first */
    size_t wanted_count, next;
    struct wanted_key *active[LOADS_MAX];
    size_t active_count;
    uint64_t room; /* free memory in this turn, without the reservations of the active loads */
};

struct preloader *preloader_new(struct exec *exec)
{
    struct preloader *preloader = mem_zero(sizeof(*preloader));
    preloader->exec = exec;
    return preloader;
}

static void forget_list(struct preloader *preloader)
{
    buf_free(&preloader->uses);
    mem_free(preloader->wanted);
    *preloader = (struct preloader){.exec = preloader->exec};
}

void preloader_free(struct preloader *preloader)
{
    if (preloader != NULL)
        forget_list(preloader);
    mem_free(preloader);
}

bool preloader_is_idle(const struct preloader *preloader)
{
    return preloader->es == NULL;
}

/* A task that holds the shard may have pointers to objects, and may be undone. */
static bool may_change_objects(const struct exec_shard *es)
{
    return es->holder == NULL && !exec_is_lent(es) && !exec_has_unprocessed_loss(es);
}

bool preloader_accepts(const struct preloader *preloader, const struct exec_shard *es)
{
    return preloader_is_idle(preloader) && may_change_objects(es);
}

/* ---- reading a list ---- */

/* Returns the later use and the higher counter of two fields object.access. */
static uint32_t merge_access(const struct object_cache *cache, uint32_t a, uint32_t b)
{
    const struct cache_policy *policy = &cache->policy;
    uint32_t idle_a = use_idle(policy, cache->clock, a), idle_b = use_idle(policy, cache->clock, b);
    uint32_t clock = cache->clock - (idle_a < idle_b ? idle_a : idle_b);
    if (!use_is_counted(policy))
        return clock;
    uint8_t counter_a = use_counter(policy, clock, a), counter_b = use_counter(policy, clock, b);
    return use_with_counter(policy, clock, counter_a > counter_b ? counter_a : counter_b);
}

static enum cache_found find_key(struct object_cache *cache, const struct wanted_key *key,
                                 struct object **object)
{
    return cache_find(cache, cache_keyspace(cache, (int)key->use.database), key->order,
                      key->use.key, key->use.has_value ? CACHE_VALUE : CACHE_HEAD, object);
}

/* Records the use in the object of the key. Returns true and sets *key if the key is cold. */
static bool apply_use(struct object_cache *cache, const struct key_use *use, struct wanted_key *key)
{
    uint16_t slot = slot_of_key(cache->slot_rules, use->key);
    if (use->database >= DATABASE_MAX || slot < cache->first_slot || slot > cache->last_slot)
        return false;
    struct object *object;
    *key = (struct wanted_key){
        .use = *use,
        .order = cache_key_order(cache, slot, use->key),
        .access = use_with_counter(&cache->policy, cache->clock - use->idle, use->counter),
    };
    enum cache_found found = find_key(cache, key, &object);
    if (object != NULL) {
        key->access = merge_access(cache, cache_access(cache, object), key->access);
        cache_set_access(cache, object, key->access);
    }
    key->score = key_uses_score(cache, key->access);
    return found == CACHE_COLD;
}

static int compare_wanted_keys(const void *left, const void *right)
{
    const struct wanted_key *a = left, *b = right;
    if (a->score != b->score)
        return a->score < b->score ? -1 : 1;
    return (a->use.key.data > b->use.key.data) - (a->use.key.data < b->use.key.data);
}

/* Marks the keys that may be loaded into a full memory. Returns false if there are more. */
static bool choose_replacing_keys(struct preloader *preloader)
{
    struct exec *exec = preloader->exec;
    if (!budget_may_replace_followed_objects(exec))
        return true;
    uint64_t score_max = key_uses_estimate(preloader->es->cache, KEPT_SHARE, &exec->prng).score;
    for (size_t i = 0; i < preloader->wanted_count && preloader->wanted[i].score < score_max; i++) {
        if (i == REPLACING_MAX)
            return budget_free_for_objects(exec) >= (preloader->wanted_count - i) * HEAD_SIZE_MAX;
        preloader->wanted[i].may_replace = true;
    }
    return true;
}

bool preloader_begin(struct preloader *preloader, struct exec_shard *es, struct bytes uses,
                     enum preload_mode mode)
{
    ASSERT(preloader_accepts(preloader, es));
    struct buf wanted = {0};
    struct key_use use;
    struct wanted_key key;
    buf_append(&preloader->uses, uses);
    for (struct bytes rest = buf_bytes(&preloader->uses); key_use_next(&rest, &use);) {
        if (apply_use(es->cache, &use, &key))
            buf_append(&wanted, bytes_of(&key, sizeof(key)));
    }
    if (wanted.size == 0) {
        forget_list(preloader);
        return true;
    }
    preloader->es = es;
    preloader->wanted = (void *)wanted.data;
    preloader->wanted_count = wanted.size / sizeof(key);
    qsort(preloader->wanted, preloader->wanted_count, sizeof(key), compare_wanted_keys);
    return mode == PRELOAD_INTO_FREE_MEMORY || choose_replacing_keys(preloader);
}

/* ---- loading ---- */

static bool is_being_loaded(const struct object *object)
{
    return object != NULL &&
           (object->state == OBJECT_LOADING || object->state == OBJECT_LOADING_BODY);
}

/* Loads the head of the key if `head` is NULL, and else its value. Returns false if there is no
 * memory for it. */
static bool start_load(struct preloader *preloader, struct wanted_key *key, struct object *head)
{
    struct exec_shard *es = preloader->es;
    struct keyspace *keyspace = cache_keyspace(es->cache, (int)key->use.database);
    uint64_t size = head == NULL ? HEAD_SIZE_MAX : cache_recorded_size(head);
    bool replaces = key->may_replace && !exec_leads(es) &&
                    size <= preloader->exec->limits.memory_max / REPLACING_SHARE;
    if (size > preloader->room && !replaces)
        return false;
    preloader->room -= size < preloader->room ? size : preloader->room;
    key->reserved = size;
    key->is_loading_value = head != NULL;
    if (head != NULL)
        key->access = cache_access(es->cache, head);
    (void)loader_load_key(es, keyspace, key->order, key->use.key, head, head != NULL);
    /* The load has marked the object as used now. */
    struct object *object = table_find(&keyspace->table, key->order, key->use.key);
    if (object != NULL)
        cache_set_access(es->cache, object, key->access);
    return true;
}

/* Returns whether the key still has an active load. Adds a loaded key to *loaded. */
static bool continue_key(struct preloader *preloader, struct wanted_key *key, uint32_t *loaded)
{
    struct object_cache *cache = preloader->es->cache;
    struct object *object;
    enum cache_found found = find_key(cache, key, &object);
    if (is_being_loaded(object))
        return true;
    if (found == CACHE_MISSING && object != NULL && object->pins == 0)
        (void)cache_drop_key(cache, cache_keyspace(cache, (int)key->use.database), key->order,
                             key->use.key);
    *loaded += found == CACHE_PRESENT;
    return found == CACHE_COLD && object != NULL && !key->is_loading_value &&
           start_load(preloader, key, object);
}

static void start_next_keys(struct preloader *preloader)
{
    while (preloader->next < preloader->wanted_count && preloader->active_count < LOADS_MAX &&
           preloader->exec->loader->reads_in_progress < LOADS_MAX) {
        struct wanted_key *key = &preloader->wanted[preloader->next];
        struct object *object;
        /* The active loads have reserved more than they need, so the key may fit after them. */
        if (preloader->room < HEAD_SIZE_MAX && preloader->active_count > 0)
            return;
        preloader->next++;
        if (find_key(preloader->es->cache, key, &object) == CACHE_COLD &&
            !is_being_loaded(object) && start_load(preloader, key, object))
            preloader->active[preloader->active_count++] = key;
    }
}

static uint64_t measure_room(const struct preloader *preloader)
{
    uint64_t room = budget_free_for_objects(preloader->exec), reserved = 0;
    for (size_t i = 0; i < preloader->active_count; i++)
        reserved += preloader->active[i]->reserved;
    return room > reserved ? room - reserved : 0;
}

uint32_t preloader_continue(struct preloader *preloader)
{
    if (preloader_is_idle(preloader) || !may_change_objects(preloader->es))
        return 0;
    if (!shard_can_read(preloader->es->shard)) {
        forget_list(preloader);
        return 0;
    }
    uint32_t loaded = 0;
    size_t kept = 0;
    preloader->room = measure_room(preloader);
    for (size_t i = 0; i < preloader->active_count; i++) {
        if (continue_key(preloader, preloader->active[i], &loaded))
            preloader->active[kept++] = preloader->active[i];
    }
    preloader->active_count = kept;
    preloader->room = measure_room(preloader);
    start_next_keys(preloader);
    /* No reader wakes the loop for loads that have ended at once. */
    if (preloader->active_count > kept && preloader->exec->loader->reads_in_progress == 0)
        schedule_turn_now(preloader->exec);
    if (preloader->active_count == 0 && preloader->next == preloader->wanted_count)
        forget_list(preloader);
    return loaded;
}

/* Connects paged values with the object cache: accounts for their pages, writes the rows of their
 * page indexes to the open entry, and finds the values that should be converted (cache_index.c). */
#include "data/keyspace/cache_pages.h"

#include "data/keyspace/cache_internal.h"
#include "data/registry/types.h"

enum {
    /* This many bytes of one value are dropped before the values are compared again. */
    DROPPED_AT_ONCE = 32 << 10,
    DROP_MISSES_MAX = 16, /* values in a row whose pages must stay */
    ROW_OVERHEAD = 24,    /* bytes that each element counts in the recorded size */
};

static void handle_fault(struct pager *pager, struct paged *paged, struct page_read **reads,
                         size_t count)
{
    const struct page_user *user = &CONTAINER_OF(pager, struct cache_pages, pager)->user;
    ASSERT(pager->is_running);
    user->fault(user->context, paged, reads, count);
}

static void handle_damage(struct pager *pager, struct paged *paged)
{
    (void)paged;
    const struct page_user *user = &CONTAINER_OF(pager, struct cache_pages, pager)->user;
    ASSERT(pager->is_running);
    user->report_damage(user->context);
}

struct cache_pages *cache_pages_new(void)
{
    struct cache_pages *pages = mem_zero(sizeof(*pages));
    pages->policy.string_min = pages->policy.string_loaded_max = UINT64_MAX;
    pager_init(&pages->pager, handle_fault, handle_damage);
    return pages;
}

void cache_pages_free(struct cache_pages *pages)
{
    candidates_clear(&pages->candidates);
    mem_free(pages);
}

/* ---- the values in memory ---- */

static struct paged *paged_of_value(const struct value *value)
{
    return type_of(value->type)->paged->paged_of(value);
}

struct paged *cache_paged_of(const struct object *object)
{
    if (object->encoding == ENCODING_RAW)
        return string_raw_pages(object_tail_pointer(object));
    return object_is_paged(object) ? paged_of_value(object_tail_pointer(object)) : NULL;
}

static void add_paged(struct object_cache *cache, struct keyspace *keyspace, struct paged *paged)
{
    if (keyspace->paged == NULL)
        keyspace->paged = paged_values_new();
    paged_attach(paged, &cache->pages->pager);
    paged_values_add(keyspace->paged, paged);
}

void cache_add_paged_value(struct object_cache *cache, struct keyspace *keyspace,
                           const struct value *value)
{
    add_paged(cache, keyspace, paged_of_value(value));
}

void cache_remove_paged_value(struct keyspace *keyspace, const struct value *value)
{
    paged_values_remove(keyspace->paged, paged_of_value(value));
}

void cache_measure_paged_value(struct keyspace *keyspace, const struct value *value)
{
    paged_values_measure(keyspace->paged, paged_of_value(value));
}

struct keyspace *cache_find_keyspace_of_paged(const struct object_cache *cache,
                                              const struct paged *paged)
{
    CACHE_FOR_EACH(database, cache) {
        if (paged_values_has(database->keyspace->paged, paged))
            return database->keyspace;
    }
    UNREACHABLE();
}

struct paged_totals cache_paged_totals(const struct object_cache *cache)
{
    struct paged_totals sum = {0};
    CACHE_FOR_EACH(database, cache) {
        struct paged_totals totals = paged_values_totals(database->keyspace->paged);
        sum.values += totals.values;
        sum.memory += totals.memory;
    }
    return sum;
}

/* ---- rows ---- */

struct value *cache_decode_paged_value(const struct object_cache *cache, const struct head *head)
{
    const struct paged_type *type = type_of(head->type)->paged;
    struct fields roots = fields_of(head->roots);
    struct paged *paged =
        type == NULL ? NULL : paged_decode(type, head->object_id, head->index_id, &roots);
    struct value *value =
        paged != NULL && fields_are_complete(&roots)
            ? value_decode(head->type, head->object_id, head->inlined, &cache->env)
            : NULL;
    if (value != NULL)
        return type->adopt(value, paged, &cache->env);
    paged_free(paged);
    return NULL;
}

void cache_append_page_rows(struct object_cache *cache, struct value *value, struct buf *rows)
{
    if (value->object_id != 0) {
        paged_write_changes(paged_of_value(value), cache->open_index, rows);
        return;
    }
    value_set_object_id(value, cache_new_object_id(cache));
    paged_write_all(paged_of_value(value), value->object_id, cache_new_object_id(cache),
                    cache->open_index, rows);
}

uint64_t cache_paged_value_size(const struct value *value, bool counts_all_orders)
{
    const struct paged *paged = paged_of_value(value);
    int order_count = counts_all_orders ? type_of(value->type)->paged->order_count : 1;
    uint64_t size = 0;
    for (int order = PAGED_ELEMENTS; order < order_count; order++)
        size += paged_size(paged, order) + paged_count(paged, order) * ROW_OVERHEAD;
    return size;
}

/* ---- pages ---- */

void cache_begin_page_use(struct object_cache *cache, struct page_user user)
{
    ASSERT(!cache->pages->pager.is_running);
    cache->pages->user = user;
    pager_begin_command(&cache->pages->pager, cache->clock);
}

void cache_end_page_use(struct object_cache *cache)
{
    ASSERT(cache->pages->edit == NULL);
    pager_end_command(&cache->pages->pager);
}

void cache_fail_page_use(struct object_cache *cache)
{
    pager_fail(&cache->pages->pager);
}

/* Accounts for pages that were installed or dropped. If a suspended command is editing the value,
 * cache_edit_end must not count them again. */
static void count_pages(struct object_cache *cache, struct keyspace *keyspace,
                        const struct paged *paged, size_t memory_before)
{
    size_t memory = paged_memory(paged);
    keyspace->memory = keyspace->memory + memory - memory_before;
    paged_values_measure(keyspace->paged, paged);
    struct edit *edit = cache->pages->edit;
    if (edit != NULL && value_is_paged(edit->value) && paged_of_value(edit->value) == paged)
        edit_note_resized_pages(edit, memory_before, memory);
}

bool cache_install_page(struct object_cache *cache, struct keyspace *keyspace, struct paged *paged,
                        const struct page_read *read, struct bytes rows)
{
    if (!paged_values_has(keyspace->paged, paged))
        return true;
    size_t before = paged_memory(paged);
    enum page_install result = paged_install(paged, read, rows);
    count_pages(cache, keyspace, paged, before);
    return result != PAGE_DAMAGED;
}

static uint64_t drop_pages_of_keyspace(struct object_cache *cache, struct keyspace *keyspace,
                                       uint64_t bytes)
{
    uint64_t dropped = 0;
    for (int misses = 0; dropped < bytes && misses < DROP_MISSES_MAX;) {
        struct paged *paged = paged_values_choose_oldest(keyspace->paged);
        if (paged == NULL)
            break;
        size_t before = paged_memory(paged);
        size_t wanted = bytes - dropped < DROPPED_AT_ONCE ? bytes - dropped : DROPPED_AT_ONCE;
        size_t freed = paged_drop_pages(paged, cache->released, wanted);
        count_pages(cache, keyspace, paged, before);
        dropped += freed;
        misses = freed == 0 ? misses + 1 : 0;
    }
    return dropped;
}

/* Each keyspace drops a part in proportion to its pages. */
uint64_t cache_drop_pages(struct object_cache *cache, uint64_t bytes)
{
    uint64_t memory = cache_paged_totals(cache).memory, dropped = 0;
    if (memory == 0 || bytes == 0)
        return 0;
    CACHE_FOR_EACH(database, cache) {
        struct keyspace *keyspace = database->keyspace;
        double share = (double)paged_values_totals(keyspace->paged).memory / (double)memory;
        if (share > 0)
            dropped +=
                drop_pages_of_keyspace(cache, keyspace, (uint64_t)((double)bytes * share) + 1);
    }
    return dropped;
}

/* ---- long strings ---- */

/* The server itself reads the strings of its own keyspaces, and always completely. */
bool cache_pages_string(const struct object_cache *cache, const struct keyspace *keyspace,
                        uint64_t size)
{
    return size >= cache->pages->policy.string_min && !keyspace_is_internal(keyspace);
}

bool cache_may_page_string(const struct object_cache *cache, const struct keyspace *keyspace,
                           const struct object *object)
{
    if (object->state != OBJECT_HEAD || object->type != TYPE_STRING)
        return false;
    const struct string_raw *raw = object_tail_pointer(object);
    return string_raw_pages(raw) != NULL ||
           (raw->object_id != 0 && cache_pages_string(cache, keyspace, raw->size));
}

bool cache_is_string_too_long(const struct object_cache *cache, const struct keyspace *keyspace,
                              const struct object *object)
{
    return cache_may_page_string(cache, keyspace, object) &&
           string_size(object) > cache->pages->policy.string_loaded_max;
}

void cache_page_string(struct object_cache *cache, struct keyspace *keyspace, struct object *object)
{
    ASSERT(object->state == OBJECT_HEAD && object->encoding == ENCODING_RAW);
    struct string_raw *raw = object_tail_pointer(object);
    if (string_raw_pages(raw) != NULL)
        return;
    string_raw_add_pages(raw, &cache->pages->pager);
    keyspace->memory += paged_memory(string_raw_pages(raw));
    add_paged(cache, keyspace, string_raw_pages(raw));
}

/* ---- which values are converted ---- */

void cache_set_paging_policy(struct object_cache *cache, const struct paging_policy *policy)
{
    ASSERT(policy->kept_min <= policy->cold_min && policy->cold_min <= policy->cache_min);
    cache->pages->policy = *policy;
    pager_set_limits(&cache->pages->pager, policy->limits);
}

static bool may_convert(const struct object_cache *cache, uint8_t type)
{
    return cache->pages->policy.converts && !cache->is_replica && type != TYPE_STRING &&
           type_of(type)->paged != NULL && !type_is_always_paged(type);
}

bool cache_needs_index_first(const struct object_cache *cache, uint8_t type, uint64_t size)
{
    return may_convert(cache, type) && size >= cache->pages->policy.cache_min;
}

bool cache_should_convert(const struct object_cache *cache, uint8_t type, uint64_t size,
                          bool has_index)
{
    if (!may_convert(cache, type))
        return false;
    return has_index ? size < cache->pages->policy.kept_min : size >= cache->pages->policy.cold_min;
}

bool cache_should_convert_object(const struct object_cache *cache, const struct object *object)
{
    if (object->encoding != ENCODING_VALUE)
        return false;
    const struct value *value = object_tail_pointer(object);
    return value->object_id != 0 && value->object_id != cache->pages->policy.refused_id &&
           cache_should_convert(cache, object->type, object_value_size(object),
                                value_is_paged(value));
}

void cache_offer_for_conversion(struct object_cache *cache, const struct keyspace *keyspace,
                                const struct object *object)
{
    if (cache_should_convert_object(cache, object))
        (void)candidates_add(&cache->pages->candidates, keyspace->id, object->order,
                             object_key(object), false);
}

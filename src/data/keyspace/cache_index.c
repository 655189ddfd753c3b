/* The changes with which a value gets a page index or loses it. exec/paging/conversion.c decides
 * when they are made. See cache_pages.h. */
#include "data/keyspace/cache_internal.h"
#include "data/keyspace/cache_unfinished.h"
#include "data/registry/types.h"

void cache_set_converted_value(struct object_cache *cache, uint64_t object_id)
{
    cache->pages->converted_id = cache->pages->frozen_id = object_id;
    cache->pages->write_credit = 0;
    cache->pages->has_converted_value_changed = false;
}

bool cache_add_write_credit(struct object_cache *cache, uint64_t size)
{
    struct cache_pages *pages = cache->pages;
    pages->write_credit += (int64_t)size;
    if (pages->write_credit <= 0 || pages->frozen_id == 0)
        return false;
    pages->frozen_id = 0;
    return true;
}

void cache_limit_write_credit(struct object_cache *cache, uint32_t size)
{
    if (cache->pages->write_credit > size)
        cache->pages->write_credit = size;
}

void cache_freeze_value(struct object_cache *cache)
{
    cache->pages->frozen_id = cache->pages->converted_id;
}

/* Replaces the value of an object by its head, or by a paged value if `paged` is not NULL. The
 * content stays the same, so no watch and no blocked request is notified. */
static void replace_value(struct object_cache *cache, struct keyspace *keyspace,
                          struct object *object, struct paged *paged)
{
    ASSERT(!cache_has_savepoint(cache) && object->encoding == ENCODING_VALUE);
    object = cache_record_change(cache, keyspace, object, cache_earliest_expiry_ms(object),
                                 EDIT_SIGNALS_NOBODY);
    struct value *value = value_copy_head(object_tail_pointer(object), &cache->env);
    cache_value_free(cache, keyspace, object);
    if (paged != NULL) {
        value = type_of(object->type)->paged->adopt(value, paged, &cache->env);
        cache_add_paged_value(cache, keyspace, value);
    }
    keyspace->memory += value_memory(value);
    memcpy(object_tail(object), &value, sizeof(struct value *));
    object->encoding = ENCODING_VALUE;
    object->state = paged != NULL ? OBJECT_LOADED : OBJECT_HEAD;
}

void cache_finish_index(struct object_cache *cache, struct keyspace *keyspace,
                        struct object *object, struct paged *paged)
{
    ASSERT(!object_is_paged(object) && id_list_has(&cache->unfinished, paged_index_id(paged)));
    cache_finish_object(cache, paged_index_id(paged));
    replace_value(cache, keyspace, object, paged);
}

/* The next command must load the value, so the keyspace is not complete in memory. */
void cache_remove_index(struct object_cache *cache, struct keyspace *keyspace,
                        struct object *object)
{
    cache_sweep_object(cache, paged_index_id(cache_paged_of(object)));
    replace_value(cache, keyspace, object, NULL);
    keyspace->is_complete = false;
}

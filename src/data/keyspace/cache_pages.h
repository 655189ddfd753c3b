/* The paged values of the object cache (data/paged/paged.h): their pages, and the *conversion* of a
 * value that gets a page index or loses it. exec/paging/README.md has the overview.
 *
 * An object whose K row has a page index is OBJECT_LOADED as soon as this row is loaded. Its pages
 * count in keyspace.memory. A page without unapplied changes equals its rows (L7), so it may leave
 * memory while its object is in the ring of unapplied changes.
 *
 * A long string needs no index (data/paged/chunks.h). Its object stays OBJECT_HEAD and gets pages
 * when a command uses a part of it. A command that needs all of it loads it like any other head. */
#pragma once

#include "data/keyspace/cache.h"
#include "data/keyspace/candidates.h"
#include "data/keyspace/paged_values.h"
#include "data/paged/pager.h"

/* Which values should have a page index. The sizes are those that K rows record. */
struct paging_policy {
    bool converts; /* false: no value can be converted now, and the sizes have no effect */
    /* A value of this size gets an index even if it is in memory, and is not loaded before. */
    uint64_t cache_min;
    uint64_t cold_min;   /* A value of this size gets an index if it is found on disk. */
    uint64_t kept_min;   /* A smaller value loses its index. */
    uint64_t refused_id; /* object id of a value that is left as it is; 0: none */
    /* A cold string of at least the first size is only loaded for commands that need all of it.
     * Above the second size, these commands fail. `converts` has no effect on strings. */
    uint64_t string_min, string_loaded_max;
    struct page_limits limits;
};

/* The command that uses pages. The functions have the contracts of those in struct pager. */
struct page_user {
    void (*fault)(void *context, struct paged *paged, struct page_read **reads, size_t count);
    void (*report_damage)(void *context);
    void *context;
};

struct cache_pages {
    struct pager pager;
    struct page_user user; /* valid while pager.is_running */
    struct edit *edit;     /* the edit in progress, which a page fault may suspend; NULL: none */
    struct paging_policy policy;
    struct candidates candidates;
    uint64_t converted_id; /* object id of the value that is being converted; 0: none */
    uint64_t frozen_id;    /* the same while changes of this value should wait; else 0 */
    /* The size of changes after which this value is frozen. One edit may exceed it by far. */
    int64_t write_credit;
    bool has_converted_value_changed; /* Each edit of the value sets this field. */
    /* Values that need an index first are not paged out, but become candidates. */
    bool keeps_unconverted;
};

/* Returns the pages of a paged value or string, or NULL for any other object. */
struct paged *cache_paged_of(const struct object *object);

/* Returns false for all strings. */
static inline bool object_is_paged(const struct object *object)
{
    return object->encoding == ENCODING_VALUE && value_is_paged(object_tail_pointer(object));
}

/* ---- pages ---- */

/* A command may cause page faults between these two calls, and pins the pages that it uses. */
void cache_begin_page_use(struct object_cache *cache, struct page_user user);
void cache_end_page_use(struct object_cache *cache);

/* Fails the command (pager_fail). An edit that ends afterwards leaves an invalid value in the ring
 * of unapplied changes, so the caller must undo the changes of the task. */
void cache_fail_page_use(struct object_cache *cache);

static inline bool cache_has_page_failure(const struct object_cache *cache)
{
    return cache->pages->pager.has_failed;
}

static inline bool cache_is_editing(const struct object_cache *cache)
{
    return cache->pages->edit != NULL;
}

/* Returns the keyspace of a paged value that is in memory. */
struct keyspace *cache_find_keyspace_of_paged(const struct object_cache *cache,
                                              const struct paged *paged);

/* Passes the result of a read to its value, unless this value has left memory. Returns false if the
 * rows are damaged. */
MUST_USE bool cache_install_page(struct object_cache *cache, struct keyspace *keyspace,
                                 struct paged *paged, const struct page_read *read,
                                 struct bytes rows);

/* Drops about `bytes` of pages that were not used for a long time, and returns the freed bytes.
 * Unlike objects, pages may be dropped while a command is suspended. */
uint64_t cache_drop_pages(struct object_cache *cache, uint64_t bytes);

struct paged_totals cache_paged_totals(const struct object_cache *cache);

/* ---- long strings ---- */

/* Returns whether a string of this size is used in pages, unless it is in memory completely. */
bool cache_pages_string(const struct object_cache *cache, const struct keyspace *keyspace,
                        uint64_t size);

/* Returns whether the object is the head of a string that is too long to be loaded. */
bool cache_is_string_too_long(const struct object_cache *cache, const struct keyspace *keyspace,
                              const struct object *object);

/* Returns whether the object is the head of a string that has pages or should get them. */
bool cache_may_page_string(const struct object_cache *cache, const struct keyspace *keyspace,
                           const struct object *object);

/* Makes such a string paged, unless it already is. */
void cache_page_string(struct object_cache *cache, struct keyspace *keyspace,
                       struct object *object);

/* ---- conversions ---- */

void cache_set_paging_policy(struct object_cache *cache, const struct paging_policy *policy);

/* Returns whether a value with element rows and without an index must get one before a command uses
 * its elements. `size` is the size in its K row. */
bool cache_needs_index_first(const struct object_cache *cache, uint8_t type, uint64_t size);

/* Returns whether the policy wants to give a value with element rows an index, or to remove it. */
bool cache_should_convert(const struct object_cache *cache, uint8_t type, uint64_t size,
                          bool has_index);
bool cache_should_convert_object(const struct object_cache *cache, const struct object *object);

/* Adds the key to the candidates if its value should be converted. */
void cache_offer_for_conversion(struct object_cache *cache, const struct keyspace *keyspace,
                                const struct object *object);

/* Returns the memory that a conversion needs to remember `count` rows of together `size` bytes. */
static inline uint64_t cache_size_of_changes(size_t size, uint64_t count)
{
    enum { TREE_ITEM_SIZE = 48 };
    return size + count * TREE_ITEM_SIZE;
}

/* Begins the conversion of a value, which is frozen until it gets credit. 0 ends the conversion. */
void cache_set_converted_value(struct object_cache *cache, uint64_t object_id);

/* Adds to pages->write_credit. Returns true if the value was frozen until now. */
bool cache_add_write_credit(struct object_cache *cache, uint64_t size);

/* Lowers pages->write_credit to at most this size, which is not 0. */
void cache_limit_write_credit(struct object_cache *cache, uint32_t size);

/* Freezes the converted value until the next cache_add_write_credit. */
void cache_freeze_value(struct object_cache *cache);

static inline bool cache_has_frozen_value(const struct object_cache *cache)
{
    return cache->pages->frozen_id != 0;
}

/* Makes the object a paged value that owns `paged`. REQUIRES: the index is an unfinished object
 * (cache_unfinished.h), and all rows of the elements and of the index are applied. */
void cache_finish_index(struct object_cache *cache, struct keyspace *keyspace,
                        struct object *object, struct paged *paged);

/* Makes a paged value a head without an index. REQUIRES: the rows of its elements are applied. */
void cache_remove_index(struct object_cache *cache, struct keyspace *keyspace,
                        struct object *object);

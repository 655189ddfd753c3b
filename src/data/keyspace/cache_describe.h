/* Describes the changes of the open entry as commands, for its C row (base/codec/changes.h).
 * Only the cache_*.c files use this header. Changes of elements are described by their types.
 *
 * A change is described when it is made, not when the entry closes. So a consumer gets every change
 * in its order, and a command has the size of its change. Each hot_describe_ function must be
 * called before the change, and requires that the change stream is on. */
#pragma once

#include "data/keyspace/cache.h"

struct cache_changes *cache_changes_new(void);
void cache_changes_free(struct cache_changes *changes); /* NULL is legal */

/* Internal keyspaces are not part of the stream. */
static inline bool cache_describes(const struct object_cache *cache,
                                   const struct keyspace *keyspace)
{
    return cache->changes != NULL && !keyspace_is_internal(keyspace);
}

void cache_describe_string(struct object_cache *cache, const struct keyspace *keyspace,
                           struct bytes key, struct bytes value, int64_t expire_ms);
void cache_describe_int(struct object_cache *cache, const struct keyspace *keyspace,
                        const struct object *object, int64_t value);
void cache_describe_string_part(struct object_cache *cache, const struct keyspace *keyspace,
                                const struct object *object, size_t offset, struct bytes bytes);
void cache_describe_expiry(struct object_cache *cache, const struct keyspace *keyspace,
                           const struct object *object, int64_t expire_ms);
void cache_describe_deletion(struct object_cache *cache, const struct keyspace *keyspace,
                             const struct object *object);
void cache_describe_rename(struct object_cache *cache, const struct keyspace *keyspace,
                           struct bytes from, struct bytes to);
/* old: the object of the key, its tombstone, or NULL. O(size of the value). */
void cache_describe_value(struct object_cache *cache, const struct keyspace *keyspace,
                          struct bytes key, const struct object *old, const struct value *value,
                          int64_t expire_ms);
/* database: EVERY_DATABASE for FLUSHALL. The change stream may be off. */
void cache_describe_flush(struct object_cache *cache, int database);
void cache_describe_swap(struct object_cache *cache, int a, int b);

/* cache_begin_description returns the writer for an edit of the key. cache_describe_end_of_edit
 * completes the commands of the edit, or removes them if the edit has no effect. */
struct change_writer *cache_begin_description(struct object_cache *cache,
                                              const struct keyspace *keyspace, struct bytes key);
void cache_describe_end_of_edit(struct object_cache *cache, const struct edit *edit,
                                bool has_changed);

/* Appends the C row with the commands up to the savepoint, or with all commands if there is no
 * savepoint, and removes these commands. If the entry would be larger than CHANGES_SIZE_MAX, it
 * gets no C row, because no link could carry it. */
void cache_append_changes_row(struct object_cache *cache, struct buf *rows);

/* These functions may also be called while the stream is off. */
size_t cache_descriptions_size(const struct object_cache *cache);
void cache_drop_descriptions(struct object_cache *cache);

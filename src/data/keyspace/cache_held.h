/* The *held* changes of one participant of a transaction (exec/participant/README.md).
 *
 * Commands change objects in place, as always. But while the object cache is *holding*, the changes
 * do not enter the open entry and the ring of unapplied changes. Their rows, counts and signals are
 * collected in a struct held_changes, and each changed object gets a held slot. Such an object
 * stays in memory. The caller locks its key, so that no other request uses it.
 *
 *   held_init -> (cache_begin_holding -> commands -> cache_end_holding)* -+-> cache_drop_held
 *                                                                         +-> cache_release_held
 *                                              cache_prepare_held --------+
 *
 * A participant that locks the *whole* shard may also change databases and the catalog. Its changes
 * use the open entry and the ring, so the object cache keeps holding from its first command to its
 * end. */
#pragma once

#include "base/codec/txn_rows.h"
#include "base/util/mutants.h"
#include "data/keyspace/cache.h"

/* The caller provides the memory, which must not move. Only data/keyspace/ writes the fields. */
struct held_counts {
    int database;
    int64_t keys, expiring;
    int64_t size; /* only cache_prepare_held computes it */
};

struct held_changes {
    bool is_whole;
    bool keeps_expired; /* see cache_keep_expired */
    bool needs_change;
    int64_t first_expiry_ms; /* see cache_note_expiry; 0: none */
    struct buf slots;        /* uint32_t: positions in cache->held.slots */
    size_t unawaited_count;  /* No request waits for the keys of so many of the first slots. */
    /* While the object cache is holding, the next fields have the state of the open entry
     * instead. */
    struct buf rows;
    size_t size;
    struct cache_changes *descriptions;
    struct held_counts *counts; /* what the changes add, for each database that has some */
    size_t database_count;
};

void held_init(struct held_changes *held, bool is_whole);
void held_fini(struct held_changes *held); /* REQUIRES: it has no objects, and is not in use. */

static inline bool held_has_objects(const struct held_changes *held)
{
    return held->slots.size > 0;
}

/* Both require an open entry without a savepoint; a whole participant requires an empty one. The
 * entry cannot close in between. A change requires that all earlier changes of its object are
 * applied. */
void cache_begin_holding(struct object_cache *cache, struct held_changes *held);
struct held_changes *cache_end_holding(struct object_cache *cache);

static inline bool cache_is_holding(const struct object_cache *cache)
{
    return cache->held.active != NULL;
}

/* Returns whether changes bypass the open entry now. */
static inline bool cache_diverts_changes(const struct object_cache *cache)
{
    return cache->held.active != NULL && !cache->held.active->is_whole;
}

/* Returns false if the present command must not use an object with is_unapplied: another
 * participant holds it, or the command belongs to a participant and the change of the object is not
 * applied yet. */
static inline bool cache_may_use_unapplied_object(const struct object_cache *cache,
                                                  const struct object *object)
{
    if (object_is_held(object))
        return cache_held_slot_of(cache, object)->owner == cache->held.active;
    return !cache_diverts_changes(cache) ||
           cache_slot_of(cache, object)->index <= cache->released ||
           NODE_MUTANT(txn_participant_reads_uncommitted);
}

/* ---- while the object cache is holding ---- */

/* Sets whether the next command must change nothing, because it shares its locks. Expired keys are
 * then hidden from it. If it finds expired elements, or has a result to cache, it calls
 * cache_note_needed_change. It then runs again with exclusive locks. */
void cache_keep_expired(struct object_cache *cache, bool keeps_expired);
void cache_note_needed_change(struct object_cache *cache);

static inline bool cache_keeps_expired(const struct object_cache *cache)
{
    return cache->held.active != NULL && cache->held.active->keeps_expired;
}

/* Records that a command has read or set a key or element which expires at this future time. */
void cache_note_expiry(struct object_cache *cache, int64_t expire_ms);
/* Returns the earliest such time since the last call, or 0. */
int64_t cache_take_noted_expiry(struct held_changes *held);

/* Returns whether a changed key exists, and a blocked request waits for it. Costs O(1) for each
 * newly changed key, unless one of the keys is awaited. */
bool cache_has_awaited_changes(const struct object_cache *cache, struct held_changes *held);

/* Sets whether the next changes are described as commands (base/codec/changes.h).
 * cache_take_descriptions moves the commands since its last call to `out`. */
void cache_describe_held_changes(struct object_cache *cache, bool is_on);
void cache_take_descriptions(struct object_cache *cache, struct buf *out);

/* ---- a participant ends; the cache is not holding it, and changes need an open entry ---- */

/* Drops the objects, which are loaded again from their rows (L7). REQUIRES: none of them is being
 * loaded (cache_is_loading_held). */
void cache_drop_held(struct object_cache *cache, struct held_changes *held);
bool cache_is_loading_held(const struct object_cache *cache, const struct held_changes *held);

/* Notifies the watches of the changed keys, which no other function of this header does. */
void cache_notify_watches_of_held(struct object_cache *cache, const struct held_changes *held);

/* Appends the deltas and the rows of the changes, for a P row. No command may follow. The objects
 * remain held. The changes of a whole participant are undone instead, which closes the entry; this
 * requires that all other entries are applied, and that no load is active. */
void cache_prepare_held(struct object_cache *cache, struct held_changes *held, struct buf *deltas,
                        struct buf *rows);

/* Makes the changes those of the open entry, and wakes the requests that wait for their keys.
 * After cache_prepare_held, the entry must close before a database is flushed: the sweep finds
 * element rows only by their K rows. */
void cache_release_held(struct object_cache *cache, struct held_changes *held);

/* Adds commands to the C row of the open entry, if the change stream is on. */
void cache_add_descriptions(struct object_cache *cache, struct bytes commands);

/* Commits a prepared participant whose objects are not in memory. Nobody may use its keys until the
 * entry is applied. The caller then passes the same rows to cache_drop_changed_keys, or, for a
 * whole participant, applies the entry with cache_mirror_entry. */
void cache_add_prepared_participant(struct object_cache *cache,
                                    const struct txn_prepared *prepared);
void cache_drop_changed_keys(struct object_cache *cache, struct bytes rows);

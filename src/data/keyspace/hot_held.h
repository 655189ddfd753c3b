/* The *held* changes of one part of a transaction (exec/participant/README.md).
 *
 * Commands change objects in place, as always. But while hot memory is *holding*, the changes do
 * not enter the open entry and the ahead ring. Their rows, counts and signals are collected in a
 * struct held_changes, and each changed object gets a held slot. Such an object stays in memory.
 * The caller locks its key, so that no other request uses it.
 *
 *   held_init -> (hot_begin_holding -> commands -> hot_end_holding)* -+-> hot_drop_held
 *                                                                     +-> hot_release_held
 *                                            hot_prepare_held --------+
 *
 * A part that locks the *whole* shard may also change databases and records. Its changes use the
 * open entry and the ring, so hot memory keeps holding from its first command to its end. */
#pragma once

#include "base/codec/txn_rows.h"
#include "base/util/mutants.h"
#include "data/keyspace/hot.h"

/* The caller provides the memory, which must not move. Only data/keyspace/ writes the fields. */
struct held_changes {
    bool is_whole;
    bool keeps_expired; /* see hot_keep_expired */
    bool needs_expiry;
    struct buf slots; /* uint32_t: positions in hot->held.slots */
    /* While hot memory is holding, the next fields have the state of the open entry instead. */
    struct buf rows;
    size_t size;
    struct hot_changes *descriptions;
    struct hot_counts counts[KEYSPACE_COUNT]; /* what the changes add */
    uint32_t changed_counts;                  /* one bit for each keyspace.counts_changed */
};

void held_init(struct held_changes *held, bool is_whole);
void held_fini(struct held_changes *held); /* REQUIRES: it has no objects, and is not in use. */

static inline bool held_has_objects(const struct held_changes *held)
{
    return held->slots.size > 0;
}

/* Both require an open entry without a savepoint; a whole part requires an empty one. The entry
 * cannot close in between. A change requires that all earlier changes of its object are applied. */
void hot_begin_holding(struct hot *hot, struct held_changes *held);
struct held_changes *hot_end_holding(struct hot *hot);

static inline bool hot_is_holding(const struct hot *hot)
{
    return hot->held.active != NULL;
}

/* Returns whether changes bypass the open entry now. */
static inline bool hot_diverts_changes(const struct hot *hot)
{
    return hot->held.active != NULL && !hot->held.active->is_whole;
}

/* Returns false if the present command must not use an object with is_ahead: another part holds it,
 * or the command belongs to a part and the change of the object is not applied yet. */
static inline bool hot_may_use_ahead_object(const struct hot *hot, const struct object *object)
{
    if (object_is_held(object))
        return hot_held_slot_of(hot, object)->owner == hot->held.active;
    return !hot_diverts_changes(hot) || hot_slot_of(hot, object)->index <= hot->released ||
           NODE_MUTANT(txn_part_reads_uncommitted);
}

/* ---- while hot memory is holding ---- */

/* Sets whether the next command must change nothing, because it shares its locks. Expired keys are
 * then hidden from it. If it finds expired elements, it ends with hot_note_needed_expiry. */
void hot_keep_expired(struct hot *hot, bool keeps_expired);
void hot_note_needed_expiry(struct hot *hot);

static inline bool hot_keeps_expired(const struct hot *hot)
{
    return hot->held.active != NULL && hot->held.active->keeps_expired;
}

/* Sets whether the next changes are described as commands (base/codec/changes.h).
 * hot_take_descriptions moves the commands since its last call to `out`. */
void hot_describe_held_changes(struct hot *hot, bool is_on);
void hot_take_descriptions(struct hot *hot, struct buf *out);

/* ---- the end of a part; hot memory is not holding it, and changes need an open entry ---- */

/* Drops the objects, which are loaded again from their rows (L7). REQUIRES: none of them is being
 * loaded (hot_is_loading_held). With is_only_copy, their keys are lost. */
void hot_drop_held(struct hot *hot, struct held_changes *held);
bool hot_is_loading_held(const struct hot *hot, const struct held_changes *held);

/* Notifies the watches of the changed keys, which no other function of this header does. */
void hot_notify_watches_of_held(struct hot *hot, const struct held_changes *held);

/* Appends the deltas and the rows of the changes, for a P row. No command may follow. The objects
 * remain held. The changes of a whole part are undone instead, which closes the entry; this
 * requires that all other entries are applied, and that no load is active. */
void hot_prepare_held(struct hot *hot, struct held_changes *held, struct buf *deltas,
                      struct buf *rows);

/* Makes the changes those of the open entry, and wakes the requests that wait for their keys.
 * After hot_prepare_held, the entry must close before a database is flushed: the sweep finds
 * element rows only by their K rows. */
void hot_release_held(struct hot *hot, struct held_changes *held);

/* Adds commands to the C row of the open entry, if the change stream is on. */
void hot_add_descriptions(struct hot *hot, struct bytes commands);

/* Commits a prepared part whose objects are not in memory. Nobody may use its keys until the entry
 * is applied. The caller then passes the same rows to hot_drop_changed_keys, or, for a whole part,
 * applies the entry with hot_mirror_entry. */
void hot_add_prepared_part(struct hot *hot, const struct txn_prepared *part);
void hot_drop_changed_keys(struct hot *hot, struct bytes rows);

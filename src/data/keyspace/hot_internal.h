/* Functions that only the hot_*.c files share: creating, reshaping and freeing objects. */
#pragma once

#include "base/codec/row_key.h"
#include "base/util/mem.h"
#include "data/keyspace/head_row.h"
#include "data/keyspace/hot_pages.h"

enum {
    HOT_GARBAGE_COUNT = 4096, /* a helper thread frees values with at least this many elements */
    /* The positions pass through all slots, so a ring that is larger than necessary is never in the
     * processor's cache. */
    HOT_RING_MIN = 16,
    HOT_RING_KEPT = 32768, /* a ring with more slots (1.5 MB) is freed once it is empty */
};

_Static_assert(KEYSPACE_COUNT <= 32, "hot.used_keyspaces has a bit for each keyspace");

/* To be called when the keyspace at this position gets an object or counts, or is replaced by one
 * that may have them. */
static inline void hot_use_keyspace(struct hot *hot, int database)
{
    hot->used_keyspaces |= UINT32_C(1) << database;
}

/* Removes the lowest bit from *rest, a copy of hot.used_keyspaces, and returns its keyspace.
 * REQUIRES: *rest is not 0. */
static inline struct keyspace *hot_next_used_keyspace(const struct hot *hot, uint32_t *rest)
{
    int database = __builtin_ctz(*rest);
    *rest &= *rest - 1;
    return hot->databases[database];
}

/* A tail of ENCODING_SEPARATE or ENCODING_VALUE. */
struct sized_tail {
    uint8_t bytes[sizeof(void *) + sizeof(uint32_t)];
};

static inline struct sized_tail sized_tail_of(const void *pointer, uint32_t size)
{
    struct sized_tail tail;
    memcpy(tail.bytes, &pointer, sizeof(pointer));
    memcpy(tail.bytes + sizeof(pointer), &size, sizeof(size));
    return tail;
}

/* Returns the bytes that an object with these parts needs. */
size_t hot_object_size(size_t key_size, bool has_expire, size_t tail_size);

/* Returns the bytes that are allocated for the object, without those that its tail points to. */
static inline size_t object_allocated_size(const struct object *object)
{
    return object_pool_allocated_size(object, object_size(object));
}

/* Creates an object without a value and adds it to the table. Its state is OBJECT_ABSENT, and it is
 * not in the ahead ring. size: the hot_object_size that it will probably get. If that is right, the
 * object does not have to move. */
struct object *hot_object_new(struct hot *hot, struct keyspace *keyspace, uint64_t order,
                              struct bytes key, size_t size);

/* Gives an object this expiry (0: none), and tail_size bytes after the key. The first tail_keep
 * bytes of the tail keep their content, and the caller fills in the others. The object may move in
 * memory; the table and the ring are updated. */
struct object *hot_change_layout(struct hot *hot, struct keyspace *keyspace, struct object *object,
                                 int64_t expire_ms, size_t tail_size, size_t tail_keep);

/* Gives an object without a value the state OBJECT_ABSENT, and no expiry. It may move. */
struct object *hot_make_absent(struct hot *hot, struct keyspace *keyspace, struct object *object);

/* Gives an object without a value its expiry and its tail, and the state OBJECT_LOADED. */
struct object *hot_fill_object(struct hot *hot, struct keyspace *keyspace, struct object *object,
                               enum object_type type, enum object_encoding encoding,
                               struct bytes tail, int64_t expire_ms);

/* Moves the object to a new allocation of the same size, and updates the references to it in the
 * table and in the ring. */
struct object *hot_move_object(struct hot *hot, struct keyspace *keyspace, struct object *object);

/* Frees the object and its value and removes it from the table. REQUIRES: it is not in the ring. */
void hot_object_drop(struct hot *hot, struct keyspace *keyspace, struct object *object);

/* Frees the value of an object in memory. The rows of the value remain. Afterwards the object has
 * no value (ENCODING_NONE). */
void hot_value_free(struct hot *hot, struct keyspace *keyspace, struct object *object);

struct keyspace *hot_keyspace_new(uint32_t id, int database);

/* Returns the position of an object in the ring, or 0 if it is not there. The ring has far fewer
 * than 2^31 slots. */
static inline uint64_t hot_ring_position(const struct hot *hot, const struct object *object)
{
    if (!object->is_ahead || object_is_held(object))
        return 0;
    return hot->head + ((object->ahead - (uint32_t)hot->head) & ~OBJECT_HELD);
}

/* Removes the object of the slot from the ring. */
static inline void hot_leave_ring(const struct hot_slot *slot)
{
    slot->object->is_ahead = 0;
    slot->object->access = slot->access;
}

/* True if the open entry contains the newest change of the object. Replies that show this change
 * wait for the entry (L1). Also true for a held object. */
static inline bool hot_is_in_open_entry(const struct hot *hot, const struct object *object)
{
    return hot->is_open &&
           (hot_ring_position(hot, object) >= hot->open_from || object_is_held(object));
}

/* Gives slot.object a new slot with this content at the end of the ring, and clears its old one. */
void hot_append_slot(struct hot *hot, struct hot_slot slot);

/* While changes are diverted (hot_held.h), these functions replace hot_append_slot and
 * signals_send. */
void hot_hold_object(struct hot *hot, struct hot_slot slot);
void hot_hold_signal(struct hot *hot, const struct object *object, enum edit_signals receivers);

/* Returns the content of the slot, whose object is then neither held nor ahead. */
struct hot_slot hot_free_held_slot(struct held_objects *objects, struct held_slot *held);

/* Appends the rows of the open entry without a C row, and then works like hot_undo_open_entry. */
void hot_encode_and_undo_open_entry(struct hot *hot, struct buf *rows);

/* To be called when the rows of a key have changed without its object, which may be NULL. */
void hot_make_key_cold(struct hot *hot, struct keyspace *keyspace, struct object *object);

void hot_save_earlier_change(struct hot *hot, struct object *object);

/* Must be called before an object changes, because it may have a change before the savepoint. */
static inline void hot_protect_savepoint(struct hot *hot, struct object *object)
{
    uint64_t position = hot_ring_position(hot, object);
    if (position < hot->savepoint.from && position >= hot->open_from)
        hot_save_earlier_change(hot, object);
}

/* These functions append the rows for the change in a slot of the open entry: the element rows that
 * commands have not appended, the changes of the T row, and the K row. */
void hot_append_element_rows(struct hot *hot, const struct hot_slot *slot, struct buf *rows);
void hot_append_expiry_rows(const struct hot_slot *slot, struct buf *rows);
void hot_append_key_row(const struct hot_slot *slot, struct buf *rows);

/* Updates the size that the K row of a changed object will contain. Returns hot_recorded_size. */
uint64_t hot_measure_object(struct object *object);
/* Adds the difference between `size` and slot->logged_size to the size of the keyspace. */
void hot_record_size(const struct hot_slot *slot, uint64_t size);

/* Like hot_prepare_change, for a change that has already been made. due_ms is the result of
 * hot_earliest_expiry_ms before the change. */
struct object *hot_record_change(struct hot *hot, struct keyspace *keyspace, struct object *object,
                                 int64_t due_ms, enum edit_signals signals);

/* Returns an object for a key that a command creates or overwrites: the existing object, its
 * tombstone, or a new object. Calls hot_prepare_change for it. */
struct object *hot_get_or_create_object(struct hot *hot, struct keyspace *keyspace, uint64_t order,
                                        struct bytes key, struct object *object);

/* Frees the value, and adds the deletion of its element rows to the open entry. */
void hot_discard_value(struct hot *hot, struct keyspace *keyspace, struct object *object);

/* Gives a value to an object that has none. tail: the value, or a pointer to it. */
struct object *hot_set_encoded_value(struct hot *hot, struct keyspace *keyspace,
                                     struct object *object, enum object_type type,
                                     enum object_encoding encoding, struct bytes tail,
                                     int64_t expire_ms);

/* Removes all references to a flushed keyspace from the ring. */
void hot_clear_ring_slots(struct hot *hot, const struct keyspace *keyspace);

/* The encoding of a string in memory. It depends only on the sizes and the content, so an object is
 * the same whether it was set or loaded. */
struct string_layout {
    enum object_encoding encoding;
    size_t tail_size;
    int64_t number; /* for ENCODING_INT */
};
struct string_layout hot_choose_string_layout(size_t key_size, struct bytes value, bool has_expire);

/* Gives an object without a value a copy of the string, like hot_fill_object. */
struct object *hot_fill_string(struct hot *hot, struct keyspace *keyspace, struct object *object,
                               const struct string_layout *layout, struct bytes value,
                               int64_t expire_ms);

/* Frees a value that counts in keyspace->memory, but has no object. */
void hot_free_detached_value(struct hot *hot, struct keyspace *keyspace, struct value *value);

/* An entry whose K rows are being applied to the objects of a follower. */
struct mirrored_entry {
    struct hot_mirror *mirror;
    struct bytes rows; /* contains all element rows of the entry; empty: they are not known */
    struct buf ranges; /* an index of these rows, built at the first need; the caller frees it */
};

/* Applies a K row to the object of its key, which is NULL or not being loaded. Returns false, and
 * changes nothing, if the key must become cold instead. */
MUST_USE bool hot_mirror_key_row(struct hot *hot, struct mirrored_entry *entry,
                                 struct keyspace *keyspace, struct object *object,
                                 const struct row *row, const struct row_key *key);

#define OBJECTS_OF_TERM_MAX ((UINT64_C(1) << 40) - 1) /* an object id is term << 40 | count */

/* Returns a new object id. The id contains the term, so two leaders never assign the same id. */
static inline uint64_t hot_new_object_id(struct hot *hot)
{
    ASSERT(hot->last_object_id != 0 &&
           (hot->last_object_id & OBJECTS_OF_TERM_MAX) < OBJECTS_OF_TERM_MAX);
    return ++hot->last_object_id;
}

/* Adds a row to the open entry that makes each node delete the E rows with this id later (a G row;
 * fsm/store/sweep.h). */
void hot_sweep_object(struct hot *hot, uint64_t object_id);

/* ---- paged values (hot_pages.c) ---- */

struct hot_pages *hot_pages_new(void);
void hot_pages_free(struct hot_pages *pages);

/* To be called when an object gets a paged value, before it loses it, and after an edit. */
void hot_add_paged_value(struct hot *hot, struct keyspace *keyspace, const struct value *value);
void hot_remove_paged_value(struct keyspace *keyspace, const struct value *value);
void hot_measure_paged_value(struct keyspace *keyspace, const struct value *value);

/* Returns the value of a K row with a page index, or NULL if the row is damaged. */
struct value *hot_decode_paged_value(const struct hot *hot, const struct head *head);

/* Appends the rows of a changed paged value that its edits have not appended. */
void hot_append_page_rows(struct hot *hot, struct value *value, struct buf *rows);

/* Returns about how much memory all elements would need, whichever pages are in memory. */
uint64_t hot_paged_value_size(const struct value *value);

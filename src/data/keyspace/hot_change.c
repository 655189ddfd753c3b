/* Changes by commands. Each change is made in memory first and becomes rows in hot_close_entry.
 *
 * Every function calls hot_prepare_change first. hot_prepare_change notifies watches and waiters
 * and adds the object to the ahead ring, so that replies wait for the entry (L1). Rows that delete
 * old elements are appended to the entry immediately, because the object id of the old value is
 * lost when the value is freed. While the change stream is on, each function also describes its
 * change as a command (hot_describe.h). */
#include "base/codec/row_key.h"
#include "base/util/mutants.h"
#include "data/keyspace/hot_describe.h"
#include "data/keyspace/hot_held.h"
#include "data/keyspace/hot_internal.h"
#include "data/keyspace/records.h"
#include "data/keyspace/waiters.h"
#include "data/registry/types.h"

enum {
    /* While the open entry has fewer bytes than this, the rows of small strings are deleted one by
     * one. */
    DELETES_SIZE_MAX = 1 << 20,
    FRESH_IDS = 1 << 24, /* a keyspace is swept before this many flushes can happen */
};

void hot_open_entry(struct hot *hot, uint64_t index)
{
    ASSERT(!hot->is_replica);
    ASSERT(!hot->is_open && index > hot->released && index >= hot->open_index);
    hot->is_open = true;
    hot->open_index = index;
    hot->open_size = 0;
    ASSERT(hot->open_from == hot->tail && hot->open_rows.size == 0);
}

bool hot_has_changes(const struct hot *hot)
{
    ASSERT(hot->open_from <= hot->tail);
    return hot->tail > hot->open_from || hot->open_rows.size > 0 || hot->map_changed ||
           records_has_changes(hot->records);
}

/* Doubles the ring. Positions stay valid, because only the mask changes. */
static void double_ring(struct hot *hot)
{
    ASSERT(hot->tail - hot->head == hot->ring_mask + 1);
    uint64_t capacity = (hot->ring_mask + 1) * 2;
    struct hot_slot *ring = mem_alloc(capacity * sizeof(*ring));
    for (uint64_t at = hot->head; at < hot->tail; at++)
        ring[at & (capacity - 1)] = hot->ring[at & hot->ring_mask];
    mem_free(hot->ring);
    hot->ring = ring;
    hot->ring_mask = capacity - 1;
}

void hot_append_slot(struct hot *hot, struct hot_slot slot)
{
    if (hot->tail - hot->head > hot->ring_mask)
        double_ring(hot);
    slot.access = hot_access(hot, slot.object);
    if (slot.object->is_ahead)
        hot->ring[slot.object->ahead & hot->ring_mask].object = NULL;
    hot->ring[hot->tail & hot->ring_mask] = slot;
    slot.object->is_ahead = 1;
    slot.object->ahead = (uint32_t)hot->tail++ & ~OBJECT_HELD;
}

struct object *hot_prepare_change(struct hot *hot, struct keyspace *keyspace, struct object *object)
{
    hot_protect_savepoint(hot, object);
    return hot_record_change(hot, keyspace, object, hot_earliest_expiry_ms(object),
                             EDIT_SIGNALS_ALL);
}

void hot_delete_row(struct hot *hot, struct bytes row_key)
{
    ASSERT(hot->is_open);
    rows_append(&hot->open_rows, ROW_DELETE, row_key, bytes_of(NULL, 0));
    hot->open_size += ROWS_HEADER_SIZE + row_key.size;
}

void hot_add_rows(struct hot *hot, struct bytes rows)
{
    ASSERT(hot->is_open && !hot_has_savepoint(hot));
    buf_append(&hot->open_rows, rows);
    hot->open_size += rows.size;
}

/* Returns the bytes of a short string, which each K row of its key repeats. */
static size_t inline_size(const struct object *object)
{
    return object->encoding == ENCODING_SEPARATE ? object_tail_number(object)
                                                 : object_tail_size(object);
}

/* Returns the slot for the first change of an object in an entry, and counts its K row. */
static inline struct hot_slot begin_slot(struct hot *hot, struct keyspace *keyspace,
                                         struct object *object, int64_t due_ms)
{
    hot->open_size += 2 * object_key_size(object) + 64 + inline_size(object);
    return (struct hot_slot){
        .object = object,
        .keyspace = keyspace,
        .index = hot->open_index,
        .logged_due_ms = object->is_logged ? due_ms : 0,
        .logged_size = hot_recorded_size(object),
    };
}

struct object *hot_record_change(struct hot *hot, struct keyspace *keyspace, struct object *object,
                                 int64_t due_ms, enum edit_signals signals)
{
    ASSERT(hot->is_open);
    ASSERT(object->state != OBJECT_LOADING && object->state != OBJECT_LOADING_BODY);
    ASSERT(hot->databases[keyspace->database] == keyspace); /* the keyspace was not flushed */
    if (hot_diverts_changes(hot)) {
        if (!object_is_held(object))
            hot_hold_object(hot, begin_slot(hot, keyspace, object, due_ms));
        hot_hold_signal(hot, object, signals);
        return object;
    }
    ASSERT(!object_is_held(object));
    struct signal signal = {
        .database = keyspace->database, .receivers = signals, .is_expiring = hot->is_expiring};
    signals_send(&hot->signals, signal, object_key(object));
    /* An object has at most one ring slot for each entry, because the entry contains only the last
     * state of the key. */
    if (!hot_is_in_open_entry(hot, object))
        hot_append_slot(hot, begin_slot(hot, keyspace, object, due_ms));
    return object;
}

void hot_sweep_object(struct hot *hot, uint64_t object_id)
{
    ASSERT(hot->is_open && object_id != 0);
    struct buf key = {0};
    row_key_append_sweep_object(&key, object_id);
    rows_append(&hot->open_rows, ROW_PUT, buf_bytes(&key), bytes_of(NULL, 0));
    buf_free(&key);
}

/* Deletes the rows of a chunked string. Up to 64 chunks are deleted directly, which is cheaper than
 * a sweep. */
static void delete_string_rows(struct hot *hot, const struct string_raw *raw)
{
    ASSERT(hot->is_open);
    if (raw->object_id == 0 || raw->logged_size == 0 || NODE_MUTANT(forget_sweeps))
        return;
    size_t before = hot->open_rows.size;
    /* Only a small string has its chunks deleted in the same entry. Otherwise, deleting a thousand
     * large strings in one command would add a million deletes to the entry. */
    bool is_small = raw->logged_size <= STRING_SWEEP_CHUNKS * STRING_CHUNK_SIZE;
    if (is_small && hot->open_size < DELETES_SIZE_MAX)
        string_raw_append_deletes(raw->object_id, raw->logged_size, &hot->open_rows);
    else
        hot_sweep_object(hot, raw->object_id);
    hot->open_size += hot->open_rows.size - before;
}

/* Adds sweeps for the element rows and the page index of a deleted value. A value that was emptied
 * element by element has no element rows left. */
static void delete_value_rows(struct hot *hot, const struct object *object)
{
    ASSERT(hot->is_open);
    const struct value *value = object_tail_pointer(object);
    if (value->object_id == 0 || NODE_MUTANT(forget_sweeps))
        return;
    size_t before = hot->open_rows.size;
    if (!value_must_be_deleted(value))
        hot_sweep_object(hot, value->object_id);
    if (value_is_paged(value))
        hot_sweep_object(hot, paged_index_id(hot_paged_of(object)));
    hot->open_size += hot->open_rows.size - before;
}

void hot_discard_value(struct hot *hot, struct keyspace *keyspace, struct object *object)
{
    ASSERT(hot_is_in_open_entry(hot, object));
    if (object->encoding == ENCODING_RAW)
        delete_string_rows(hot, object_tail_pointer(object));
    else if (object->encoding == ENCODING_VALUE)
        delete_value_rows(hot, object);
    hot_value_free(hot, keyspace, object);
}

/* Adds `keys` and `expiring` (-1, 0 or 1) to the counts of a keyspace. The old counts may come from
 * a wrong N row, so the new ones are limited to valid numbers (L11). */
static void add_to_counts(struct keyspace *keyspace, int keys, int expiring)
{
    ASSERT(keys >= -1 && keys <= 1 && expiring >= -1 && expiring <= 1);
    keyspace->keys += keys;
    keyspace->expiring += expiring;
    keyspace->counts_changed |= keys != 0 || expiring != 0;
    if (!keyspace->has_restored_counts)
        return;
    if (keyspace->keys < 0)
        keyspace->keys = 0;
    if (keyspace->expiring < 0)
        keyspace->expiring = 0;
    if (keyspace->expiring > keyspace->keys)
        keyspace->expiring = keyspace->keys;
}

/* Updates the number of keys with an expiry after a change of one key. */
static void update_expiring_count(struct keyspace *keyspace, bool had_expiry, bool has_expiry)
{
    add_to_counts(keyspace, 0, (int)has_expiry - (int)had_expiry);
}

/* Uses the tombstone of a deleted key again, because the tombstone may already be in the ahead
 * ring. */
struct object *hot_get_or_create_object(struct hot *hot, struct keyspace *keyspace, uint64_t order,
                                        struct bytes key, struct object *object)
{
    if (object == NULL)
        object = hot_object_new(hot, keyspace, order, key,
                                hot_object_size(key.size, false, sizeof(struct sized_tail)));
    ASSERT(object->order == order && object_key_size(object) == key.size);
    ASSERT(object->state == OBJECT_ABSENT || object_is_present(object));
    object = hot_prepare_change(hot, keyspace, object);
    if (object->state == OBJECT_ABSENT) {
        add_to_counts(keyspace, 1, 0);
        hot_set_access(hot, object, use_with_counter(&hot->policy, hot->clock, USE_COUNTER_FIRST));
    }
    return object;
}

struct object *hot_set_encoded_value(struct hot *hot, struct keyspace *keyspace,
                                     struct object *object, enum object_type type,
                                     enum object_encoding encoding, struct bytes tail,
                                     int64_t expire_ms)
{
    ASSERT(hot_is_in_open_entry(hot, object));
    update_expiring_count(keyspace, object->has_expire, expire_ms != 0);
    return hot_fill_object(hot, keyspace, object, type, encoding, tail, expire_ms);
}

/* Replaces a string by one with the same encoding and size, which most SET commands do. The object
 * keeps its memory, so the allocator is not asked how large the object is. That would cost a cache
 * miss. Returns false if the new string needs another layout. */
static bool overwrite_string(struct object *object, const struct string_layout *layout,
                             struct bytes value, int64_t expire_ms)
{
    if (layout->encoding == ENCODING_INT)
        value = bytes_of(&layout->number, sizeof(layout->number));
    if (object->encoding != layout->encoding || layout->encoding == ENCODING_RAW ||
        inline_size(object) != value.size || object->has_expire != (expire_ms != 0))
        return false;
    ASSERT(object->state == OBJECT_LOADED);
    if (expire_ms != 0)
        memcpy(object->data + object_expiry_offset(object), &expire_ms, sizeof(expire_ms));
    bool is_separate = layout->encoding == ENCODING_SEPARATE;
    if (value.size > 0)
        memcpy(is_separate ? object_tail_pointer(object) : object_tail(object), value.data,
               value.size);
    return true;
}

struct object *hot_set_string(struct hot *hot, struct keyspace *keyspace, uint64_t order,
                              struct bytes key, struct object *object, struct bytes value,
                              int64_t expire_ms)
{
    ASSERT(value.size <= UINT32_MAX && expire_ms >= 0);
    if (hot_describes(hot, keyspace))
        hot_describe_string(hot, keyspace, key, value, expire_ms);
    const struct string_layout layout = hot_choose_string_layout(key.size, value, expire_ms != 0);
    if (object == NULL)
        object = hot_object_new(hot, keyspace, order, key,
                                hot_object_size(key.size, expire_ms != 0, layout.tail_size));
    object = hot_get_or_create_object(hot, keyspace, order, key, object);
    bool is_complete = overwrite_string(object, &layout, value, expire_ms);
    if (!is_complete)
        hot_discard_value(hot, keyspace, object);
    hot->open_size += value.size + (value.size / STRING_CHUNK_SIZE + 1) * 24;
    if (is_complete)
        return object;
    update_expiring_count(keyspace, object->has_expire, expire_ms != 0);
    return hot_fill_string(hot, keyspace, object, &layout, value, expire_ms);
}

struct object *hot_set_int(struct hot *hot, struct keyspace *keyspace, struct object *object,
                           int64_t value)
{
    ASSERT(object->state == OBJECT_LOADED && object->type == TYPE_STRING);
    if (hot_describes(hot, keyspace))
        hot_describe_int(hot, keyspace, object, value);
    object = hot_prepare_change(hot, keyspace, object);
    if (object->encoding == ENCODING_INT) {
        memcpy(object_tail(object), &value, sizeof(value));
        return object;
    }
    hot_discard_value(hot, keyspace, object);
    return hot_fill_object(hot, keyspace, object, TYPE_STRING, ENCODING_INT,
                           bytes_of(&value, sizeof(value)), object_expire_ms(object));
}

/* Moves a string out of the object into a separate buffer, which can grow. */
static struct object *move_string_to_buffer(struct hot *hot, struct keyspace *keyspace,
                                            struct object *object)
{
    ASSERT(object->encoding != ENCODING_RAW);
    char scratch[STRING_INT_TEXT_MAX];
    struct bytes value = string_value(object, scratch);
    struct string_raw *raw = string_raw_new(value, value.size);
    int64_t expire_ms = object_expire_ms(object);
    hot_value_free(hot, keyspace, object);
    keyspace->memory += string_raw_memory(raw);
    return hot_fill_object(hot, keyspace, object, TYPE_STRING, ENCODING_RAW,
                           bytes_of(&raw, sizeof(struct string_raw *)), expire_ms);
}

struct object *hot_write_string(struct hot *hot, struct keyspace *keyspace, struct object *object,
                                size_t offset, struct bytes bytes)
{
    ASSERT(offset + bytes.size <= UINT32_MAX);
    ASSERT(object->type == TYPE_STRING);
    ASSERT(object->state == OBJECT_LOADED || hot_paged_of(object) != NULL);
    char scratch[STRING_INT_TEXT_MAX];
    size_t old_size = string_size(object);
    size_t size = offset + bytes.size > old_size ? offset + bytes.size : old_size;
    if (hot_describes(hot, keyspace))
        hot_describe_string_part(hot, keyspace, object, offset, bytes);
    object = hot_prepare_change(hot, keyspace, object);
    /* Add an estimate of the changed chunk rows to open_size. The first and the last chunk of the
     * written range are logged completely. If the write begins beyond the old end of the string,
     * the chunk with this old end is logged, too. */
    size_t partial_chunks = offset > old_size ? 3 : 2;
    hot->open_size += bytes.size + bytes.size / STRING_CHUNK_SIZE * 24 +
                      partial_chunks * (STRING_CHUNK_SIZE + 24);
    if (object->encoding != ENCODING_RAW && size <= STRING_EMBEDDED_MAX) {
        uint8_t value[STRING_EMBEDDED_MAX] = {0};
        memcpy(value, string_value(object, scratch).data, old_size);
        memcpy(value + offset, bytes.data, bytes.size);
        hot_value_free(hot, keyspace, object);
        return hot_fill_object(hot, keyspace, object, TYPE_STRING, ENCODING_EMBEDDED,
                               bytes_of(value, size), object_expire_ms(object));
    }
    if (object->encoding != ENCODING_RAW)
        object = move_string_to_buffer(hot, keyspace, object);
    struct string_raw *raw = object_tail_pointer(object);
    size_t old_memory = string_raw_memory(raw);
    ASSERT(old_memory <= keyspace->memory);
    keyspace->memory -= old_memory;
    string_raw_write(raw, offset, bytes);
    ASSERT(raw->size == size);
    keyspace->memory += string_raw_memory(raw);
    if (string_raw_pages(raw) != NULL)
        paged_values_measure(keyspace->paged, string_raw_pages(raw));
    return object;
}

struct object *hot_set_expire(struct hot *hot, struct keyspace *keyspace, struct object *object,
                              int64_t expire_ms)
{
    ASSERT(object_is_present(object) && expire_ms >= 0);
    if (hot_describes(hot, keyspace))
        hot_describe_expiry(hot, keyspace, object, expire_ms);
    object = hot_prepare_change(hot, keyspace, object);
    update_expiring_count(keyspace, object->has_expire, expire_ms != 0);
    size_t tail = object_tail_size(object);
    return hot_change_layout(hot, keyspace, object, expire_ms, tail, tail);
}

/* Turns the object into a tombstone, which stays until the entry is applied, because the applied
 * rows still contain the key. */
static void turn_into_tombstone(struct hot *hot, struct keyspace *keyspace, struct object *object)
{
    ASSERT(object->encoding == ENCODING_NONE && hot_is_in_open_entry(hot, object));
    update_expiring_count(keyspace, object->has_expire, false);
    (void)hot_make_absent(hot, keyspace, object);
    add_to_counts(keyspace, -1, 0);
}

void hot_delete_key(struct hot *hot, struct keyspace *keyspace, struct object *object)
{
    ASSERT(object_is_present(object));
    if (hot_describes(hot, keyspace))
        hot_describe_deletion(hot, keyspace, object);
    object = hot_prepare_change(hot, keyspace, object);
    hot_discard_value(hot, keyspace, object);
    turn_into_tombstone(hot, keyspace, object);
}

void hot_evict_key(struct hot *hot, struct keyspace *keyspace, struct object *object)
{
    if (NODE_MUTANT(evictions_are_not_logged))
        object->is_logged = 0; /* The entry then has no delete of the K row. */
    hot_delete_key(hot, keyspace, object);
}

/* Sets is_expiring during the deletion: a watch that was set after the key had expired must not be
 * notified. */
void hot_delete_expired_key(struct hot *hot, struct keyspace *keyspace, struct object *object)
{
    ASSERT(!hot->is_expiring);
    hot->is_expiring = true;
    hot_delete_key(hot, keyspace, object);
    hot->is_expiring = false;
}

/* The value keeps its object id under the new name, so no element row is written again. */
void hot_rename_key(struct hot *hot, struct keyspace *keyspace, struct object *from,
                    uint64_t to_order, struct bytes to, struct object *to_object)
{
    ASSERT(from != to_object);
    ASSERT(object_is_present(from) && (to_object == NULL || to_object->state == OBJECT_ABSENT));
    if (hot_describes(hot, keyspace))
        hot_describe_rename(hot, keyspace, from, to);
    from = hot_prepare_change(hot, keyspace, from);
    to_object = hot_get_or_create_object(hot, keyspace, to_order, to, to_object);
    ASSERT(to_object->encoding == ENCODING_NONE);
    struct bytes tail = bytes_of(object_tail(from), object_tail_size(from));
    to_object =
        hot_set_encoded_value(hot, keyspace, to_object, (enum object_type)from->type,
                              (enum object_encoding)from->encoding, tail, object_expire_ms(from));
    /* If only the head of the value was in memory, the same is true under the new name. */
    to_object->state = from->state;
    hot->open_size += from->encoding == ENCODING_VALUE ? VALUE_INLINE_MAX : inline_size(from);
    from->encoding = ENCODING_NONE; /* the value belongs to the other object now */
    turn_into_tombstone(hot, keyspace, from);
}

/* Clears the ring slots that refer to this keyspace, but keeps the log index in them, because the
 * ring is ordered by log index. */
void hot_clear_ring_slots(struct hot *hot, const struct keyspace *keyspace)
{
    ASSERT(keyspace->ahead_from <= hot->tail);
    uint64_t from = keyspace->ahead_from > hot->head ? keyspace->ahead_from : hot->head;
    for (uint64_t at = from; at < hot->tail; at++) {
        struct hot_slot *slot = &hot->ring[at & hot->ring_mask];
        if (slot->keyspace == keyspace)
            *slot = (struct hot_slot){.index = slot->index};
    }
}

/* Adds a row to the open entry that makes each node delete all rows of the keyspace later (a G
 * row). So FLUSHALL costs O(1). */
static void add_keyspace_sweep(struct hot *hot, uint32_t id)
{
    ASSERT(hot->is_open);
    struct buf key = {0};
    row_key_append_sweep_keyspace(&key, id);
    rows_append(&hot->open_rows, ROW_PUT, buf_bytes(&key), bytes_of(NULL, 0));
    buf_free(&key);
}

/* Records that this entry changes which keyspace a database has. Every later reply waits for the
 * entry (hot_object_change_index). */
static void record_keyspace_reassignment(struct hot *hot)
{
    ASSERT(hot->is_open && hot->open_index >= hot->map_index && !hot_has_savepoint(hot));
    hot->map_changed = true;
    hot->map_index = hot->open_index;
    hot->open_size += 256;
}

/* True if a database has this keyspace id, either now or as of the applied index. The applied state
 * counts as well, because memory returns to it if leadership is lost. */
static bool is_keyspace_id_in_use(const struct hot *hot, uint32_t id)
{
    for (int i = 0; i < DATABASE_COUNT; i++) {
        if (hot->databases[i]->id == id || hot->applied_ids[i] == id)
            return true;
    }
    return keyspace_id_is_internal(id);
}

/* Returns a new keyspace id for a database whose old id is `old`. After four billion flushes the
 * ids begin again at 0. Two kinds of ids are therefore skipped: ids that a database still has, and
 * `old` if it is among the next FRESH_IDS ids, because its rows may not be swept yet. */
static uint32_t new_keyspace_id(struct hot *hot, uint32_t old)
{
    ASSERT(hot->map_changed); /* the entry will contain the new next_id */
    if (old - hot->next_id < FRESH_IDS)
        hot->next_id = old + 1;
    while (row_ksid_is_naming(hot->next_id) || is_keyspace_id_in_use(hot, hot->next_id))
        hot->next_id++;
    return hot->next_id++;
}

/* Records the applied counts of a flushed keyspace. If leadership is lost before the flush is
 * applied, the database gets this keyspace back. */
static void record_flushed_keyspace(struct hot *hot, const struct keyspace *keyspace)
{
    ASSERT(hot->flushes.count <= hot->flushes.capacity);
    ASSERT(hot->flushes.count == 0 ||
           hot->flushes.at[hot->flushes.count - 1].index <= hot->open_index);
    if (hot->flushes.count == hot->flushes.capacity) {
        hot->flushes.capacity = hot->flushes.capacity == 0 ? 16 : hot->flushes.capacity * 2;
        hot->flushes.at =
            mem_realloc(hot->flushes.at, hot->flushes.capacity * sizeof(*hot->flushes.at));
    }
    hot->flushes.at[hot->flushes.count++] = (struct hot_flushed){
        .index = hot->open_index,
        .id = keyspace->id,
        .keys_applied = keyspace->keys_applied,
        .expiring_applied = keyspace->expiring_applied,
        .size_applied = keyspace->size_applied,
    };
}

/* The old keyspace becomes garbage: a helper thread frees its objects, possibly a hundred
 * million. */
struct keyspace *hot_flush_database(struct hot *hot, int database)
{
    ASSERT(database >= 0 && database < DATABASE_COUNT);
    struct keyspace *old = hot->databases[database];
    ASSERT(old->database == database);
    record_keyspace_reassignment(hot);
    if (hot_has_change_stream(hot))
        hot_describe_flush(hot, database);
    add_keyspace_sweep(hot, old->id);
    record_flushed_keyspace(hot, old);
    hot_clear_ring_slots(hot, old);
    garbage_add_keyspace(&hot->garbage, old);
    struct keyspace *fresh = hot_keyspace_new(new_keyspace_id(hot, old->id), database);
    ASSERT(fresh->id !=
           old->id); /* otherwise the sweep of the old keyspace would delete new rows */
    fresh->counts_changed = true;
    fresh->ahead_from = hot->tail;
    hot->databases[database] = fresh;
    hot_use_keyspace(hot, database);
    waiters_wake_database(hot->signals.waiters, database);
    return old;
}

void hot_swap_databases(struct hot *hot, int a, int b)
{
    ASSERT(a >= 0 && a < DATABASE_COUNT && b >= 0 && b < DATABASE_COUNT);
    record_keyspace_reassignment(hot);
    if (hot_has_change_stream(hot))
        hot_describe_swap(hot, a, b);
    struct keyspace *first = hot->databases[a];
    ASSERT(first->database == a && hot->databases[b]->database == b);
    hot->databases[a] = hot->databases[b];
    hot->databases[b] = first;
    hot->databases[a]->database = a;
    hot->databases[b]->database = b;
    hot_use_keyspace(hot, a);
    hot_use_keyspace(hot, b);
    waiters_wake_database(hot->signals.waiters, a);
    waiters_wake_database(hot->signals.waiters, b);
}

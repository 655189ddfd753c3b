/* Held changes. See cache_held.h. */
#include "data/keyspace/cache_held.h"

#include "data/keyspace/cache_describe.h"
#include "data/keyspace/cache_internal.h"
#include "data/keyspace/waiters.h"
#include "data/keyspace/watch.h"

void held_init(struct held_changes *held, bool is_whole)
{
    *held = (struct held_changes){.is_whole = is_whole};
}

void held_fini(struct held_changes *held)
{
    ASSERT(!held_has_objects(held));
    buf_free(&held->slots);
    buf_free(&held->rows);
    mem_free(held->counts);
    cache_changes_free(held->descriptions);
    held_init(held, held->is_whole);
}

/* ---- holding ---- */

static void swap_descriptions(struct object_cache *cache, struct held_changes *held)
{
    struct cache_changes *other = held->descriptions;
    held->descriptions = cache->changes;
    cache->changes = other;
}

static void swap_rows(struct object_cache *cache, struct held_changes *held)
{
    const struct buf rows = held->rows;
    const size_t size = held->size;
    held->rows = cache->open_rows;
    held->size = cache->open_size;
    cache->open_rows = rows;
    cache->open_size = size;
}

static struct held_counts *counts_of_database(struct held_changes *held, int database)
{
    for (size_t i = 0; i < held->database_count; i++) {
        if (held->counts[i].database == database)
            return &held->counts[i];
    }
    held->counts = mem_realloc(held->counts, (held->database_count + 1) * sizeof(*held->counts));
    held->counts[held->database_count] = (struct held_counts){.database = database};
    return &held->counts[held->database_count++];
}

void cache_begin_holding(struct object_cache *cache, struct held_changes *held)
{
    ASSERT(cache->is_open && !cache_has_savepoint(cache) && !cache_is_holding(cache));
    cache->held.active = held;
    swap_descriptions(cache, held);
    if (held->is_whole) {
        ASSERT(!cache_has_changes(cache));
        return;
    }
    swap_rows(cache, held);
    CACHE_FOR_EACH(database, cache)
        database->without_held = keyspace_counts(database->keyspace);
    for (size_t i = 0; i < held->database_count; i++) {
        struct keyspace *keyspace = cache_keyspace(cache, held->counts[i].database);
        keyspace->keys += held->counts[i].keys;
        keyspace->expiring += held->counts[i].expiring;
    }
    held->database_count = 0;
}

struct held_changes *cache_end_holding(struct object_cache *cache)
{
    struct held_changes *held = cache->held.active;
    cache->held.active = NULL;
    swap_descriptions(cache, held);
    if (held->is_whole)
        return held;
    swap_rows(cache, held);
    CACHE_FOR_EACH(database, cache) {
        struct keyspace *keyspace = database->keyspace;
        const struct cache_counts others = database->without_held;
        if (keyspace->keys != others.keys || keyspace->expiring != others.expiring) {
            struct held_counts *added = counts_of_database(held, database->number);
            added->keys = keyspace->keys - others.keys;
            added->expiring = keyspace->expiring - others.expiring;
        }
        keyspace->keys = others.keys;
        keyspace->expiring = others.expiring;
        keyspace->counts_changed = others.have_changed;
    }
    return held;
}

void cache_keep_expired(struct object_cache *cache, bool keeps_expired)
{
    cache->held.active->keeps_expired = keeps_expired;
    cache->held.active->needs_change = false;
}

void cache_note_needed_change(struct object_cache *cache)
{
    cache->held.active->needs_change = true;
}

void cache_note_expiry(struct object_cache *cache, int64_t expire_ms)
{
    struct held_changes *held = cache->held.active;
    if (held->first_expiry_ms == 0 || expire_ms < held->first_expiry_ms)
        held->first_expiry_ms = expire_ms;
}

int64_t cache_take_noted_expiry(struct held_changes *held)
{
    int64_t expire_ms = held->first_expiry_ms;
    held->first_expiry_ms = 0;
    return expire_ms;
}

void cache_describe_held_changes(struct object_cache *cache, bool is_on)
{
    ASSERT(cache_is_holding(cache) && cache_descriptions_size(cache) == 0);
    if (is_on == cache_has_change_stream(cache))
        return;
    cache_changes_free(cache->changes);
    cache->changes = is_on ? cache_changes_new() : NULL;
}

/* ---- slots ---- */

static size_t count_objects(const struct held_changes *held)
{
    return held->slots.size / sizeof(uint32_t);
}

static struct held_slot *slot_at(const struct object_cache *cache, const struct held_changes *held,
                                 size_t at)
{
    uint32_t position;
    memcpy(&position, held->slots.data + at * sizeof(position), sizeof(position));
    return &cache->held.slots[position];
}

/* No request can begin to wait for a changed key, because the key is locked. */
bool cache_has_awaited_changes(const struct object_cache *cache, struct held_changes *held)
{
    const struct waiters *waiters = cache->signals.waiters;
    if (waiters_is_empty(waiters))
        return false;
    if (held->is_whole)
        return cache_has_changes(cache);
    for (size_t i = held->unawaited_count; i < count_objects(held); i++) {
        const struct cache_slot *slot = &slot_at(cache, held, i)->slot;
        if (!waiters_await_key(waiters, slot->keyspace->database, object_key(slot->object)))
            held->unawaited_count += held->unawaited_count == i;
        else if (object_is_present(slot->object))
            return true;
    }
    return false;
}

/* ---- the end of a participant ---- */

static void wake_waiters(struct object_cache *cache, const struct keyspace *keyspace,
                         struct bytes key)
{
    signals_send(&cache->signals,
                 (struct signal){.database = keyspace->database, .receivers = EDIT_SIGNALS_WAITERS},
                 key);
}

bool cache_is_loading_held(const struct object_cache *cache, const struct held_changes *held)
{
    for (size_t i = 0; i < count_objects(held); i++) {
        if (slot_at(cache, held, i)->slot.object->state == OBJECT_LOADING_BODY)
            return true;
    }
    return false;
}

/* A woken request may have found no data in a held object, so it is woken again. */
void cache_drop_held(struct object_cache *cache, struct held_changes *held)
{
    ASSERT(cache->held.active != held);
    for (size_t i = 0; i < count_objects(held); i++) {
        const struct cache_slot slot = cache_free_held_slot(&cache->held, slot_at(cache, held, i));
        ASSERT(slot.object->state != OBJECT_LOADING_BODY);
        slot.keyspace->is_complete &= !slot.object->is_logged;
        wake_waiters(cache, slot.keyspace, object_key(slot.object));
        cache_object_drop(cache, slot.keyspace, slot.object);
    }
    buf_clear(&held->slots);
    held_fini(held);
}

void cache_notify_watches_of_held(struct object_cache *cache, const struct held_changes *held)
{
    struct watch_table *watches = cache->signals.watches;
    for (size_t i = 0; i < count_objects(held) && !watch_is_empty(watches); i++) {
        const struct held_slot *at = slot_at(cache, held, i);
        struct bytes key = object_key(at->slot.object);
        if (at->is_written)
            watch_notify_key(watches, at->slot.keyspace->database, key);
        else if (at->receivers == EDIT_SIGNALS_ALL)
            watch_notify_expired_key(watches, at->slot.keyspace->database, key);
    }
}

/* Encoding these rows changes the value: it gets an object id, and its chunks and pages count as
 * written. So they are kept for cache_release_held, as those of a savepoint are. */
static void encode_element_rows(struct object_cache *cache, struct cache_slot *slot,
                                struct buf *rows)
{
    slot->index = cache->open_index;
    cache_append_element_rows(cache, slot, rows);
    cache_append_expiry_rows(slot, rows);
    slot->logged_due_ms = cache_earliest_expiry_ms(slot->object);
    if (cache_paged_of(slot->object) != NULL)
        paged_keep_written_pages(cache_paged_of(slot->object), UINT64_MAX);
}

void cache_prepare_held(struct object_cache *cache, struct held_changes *held, struct buf *deltas,
                        struct buf *rows)
{
    ASSERT(cache->is_open && !cache_is_holding(cache));
    if (held->is_whole) {
        cache_encode_and_undo_open_entry(cache, rows);
        return;
    }
    for (size_t i = 0; i < held->database_count; i++)
        held->counts[i].size = 0;
    for (size_t i = 0; i < count_objects(held); i++) {
        struct cache_slot *slot = &slot_at(cache, held, i)->slot;
        counts_of_database(held, slot->keyspace->database)->size +=
            (int64_t)(cache_measure_object(cache, slot->object) - slot->logged_size);
        encode_element_rows(cache, slot, &held->rows);
    }
    buf_append(rows, buf_bytes(&held->rows));
    for (size_t i = 0; i < count_objects(held); i++)
        cache_append_key_row(&slot_at(cache, held, i)->slot, rows);
    for (size_t i = 0; i < held->database_count; i++) {
        const struct held_counts *added = &held->counts[i];
        const struct txn_delta delta = {cache_keyspace(cache, added->database)->id, added->keys,
                                        added->expiring, added->size};
        if (delta.keys != 0 || delta.expiring != 0 || delta.size != 0)
            txn_delta_append(deltas, delta);
    }
}

/* The counts may come from a wrong N row or P row, so the sums are limited to valid ones (L11). */
static int64_t add_count(int64_t count, int64_t delta, int64_t max)
{
    int64_t sum;
    if (__builtin_add_overflow(count, delta, &sum))
        sum = count;
    return sum < 0 ? 0 : (sum > max ? max : sum);
}

static void add_delta(struct keyspace *keyspace, struct txn_delta delta)
{
    const int64_t max = INT64_C(1) << 56;
    if (delta.keys == 0 && delta.expiring == 0 && delta.size == 0)
        return;
    keyspace->keys = add_count(keyspace->keys, delta.keys, max);
    keyspace->expiring = add_count(keyspace->expiring, delta.expiring, keyspace->keys);
    keyspace->size = add_count(keyspace->size, delta.size, max);
    keyspace->counts_changed = true;
}

void cache_release_held(struct object_cache *cache, struct held_changes *held)
{
    ASSERT(cache->is_open && !cache_has_savepoint(cache) && !cache_is_holding(cache));
    buf_append(&cache->open_rows, buf_bytes(&held->rows));
    cache->open_size += held->size;
    for (size_t i = 0; i < held->database_count; i++)
        add_delta(
            cache_keyspace(cache, held->counts[i].database),
            (struct txn_delta){.keys = held->counts[i].keys, .expiring = held->counts[i].expiring});
    for (size_t i = 0; i < count_objects(held); i++) {
        bool wakes = slot_at(cache, held, i)->receivers != EDIT_SIGNALS_NOBODY;
        struct cache_slot slot = cache_free_held_slot(&cache->held, slot_at(cache, held, i));
        slot.index = cache->open_index;
        cache_append_slot(cache, slot);
        /* An internal key that was created and deleted has no row, but the entry needs one. */
        slot.keyspace->counts_changed |= !object_is_present(slot.object);
        if (cache_paged_of(slot.object) != NULL)
            paged_keep_written_pages(cache_paged_of(slot.object), cache->open_index);
        if (wakes)
            wake_waiters(cache, slot.keyspace, object_key(slot.object));
    }
    buf_clear(&held->slots);
    held_fini(held);
}

/* ---- prepared participants without objects ---- */

/* The counts now differ from the applied ones, although the ring shows no change. So all replies
 * wait for the entry, as after a flush. */
void cache_add_prepared_participant(struct object_cache *cache, const struct txn_prepared *prepared)
{
    ASSERT(!cache_is_holding(cache));
    cache_add_rows(cache, prepared->rows);
    cache->map_index = cache->open_index;
    cache_end_delta(cache);
    struct txn_delta delta;
    for (struct bytes rest = prepared->deltas; txn_delta_next(&rest, &delta);) {
        struct keyspace *keyspace = cache_use_keyspace_of_row(cache, delta.ksid);
        if (keyspace != NULL)
            add_delta(keyspace, delta);
    }
}

void cache_drop_changed_keys(struct object_cache *cache, struct bytes rows)
{
    struct row row;
    struct row_key key;
    while (rows_next(&rows, &row) == ROWS_OK) {
        if (row.key.data[0] != ROW_KIND_KEY || !row_key_decode(row.key, &key))
            continue;
        struct keyspace *keyspace = cache_use_keyspace_of_row(cache, key.ksid);
        if (keyspace == NULL)
            continue;
        struct object *object = table_find(&keyspace->table, row_key_order(&key), key.name);
        if (object == NULL || !object->is_unapplied) /* A later change replaces the row. */
            cache_make_key_cold(cache, keyspace, object);
        wake_waiters(cache, keyspace, key.name);
    }
}

/* Held changes. See hot_held.h. */
#include "data/keyspace/hot_held.h"

#include "data/keyspace/hot_describe.h"
#include "data/keyspace/hot_internal.h"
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
    hot_changes_free(held->descriptions);
    held_init(held, held->is_whole);
}

/* ---- holding ---- */

static void swap_descriptions(struct hot *hot, struct held_changes *held)
{
    struct hot_changes *other = held->descriptions;
    held->descriptions = hot->changes;
    hot->changes = other;
}

static void swap_rows(struct hot *hot, struct held_changes *held)
{
    const struct buf rows = held->rows;
    const size_t size = held->size;
    held->rows = hot->open_rows;
    held->size = hot->open_size;
    hot->open_rows = rows;
    hot->open_size = size;
}

void hot_begin_holding(struct hot *hot, struct held_changes *held)
{
    ASSERT(hot->is_open && !hot_has_savepoint(hot) && !hot_is_holding(hot));
    hot->held.active = held;
    swap_descriptions(hot, held);
    if (held->is_whole) {
        ASSERT(!hot_has_changes(hot));
        return;
    }
    swap_rows(hot, held);
    held->changed_counts = 0;
    for (int i = 0; i < KEYSPACE_COUNT; i++) {
        struct keyspace *keyspace = hot->databases[i];
        const struct hot_counts added = held->counts[i];
        held->counts[i] = (struct hot_counts){keyspace->keys, keyspace->expiring};
        held->changed_counts |= (uint32_t)keyspace->counts_changed << i;
        keyspace->keys += added.keys;
        keyspace->expiring += added.expiring;
    }
}

struct held_changes *hot_end_holding(struct hot *hot)
{
    struct held_changes *held = hot->held.active;
    hot->held.active = NULL;
    swap_descriptions(hot, held);
    if (held->is_whole)
        return held;
    swap_rows(hot, held);
    for (int i = 0; i < KEYSPACE_COUNT; i++) {
        struct keyspace *keyspace = hot->databases[i];
        const struct hot_counts others = held->counts[i];
        held->counts[i] =
            (struct hot_counts){keyspace->keys - others.keys, keyspace->expiring - others.expiring};
        keyspace->keys = others.keys;
        keyspace->expiring = others.expiring;
        keyspace->counts_changed = (held->changed_counts >> i & 1) != 0;
    }
    return held;
}

void hot_keep_expired(struct hot *hot, bool keeps_expired)
{
    hot->held.active->keeps_expired = keeps_expired;
    hot->held.active->needs_expiry = false;
}

void hot_note_needed_expiry(struct hot *hot)
{
    hot->held.active->needs_expiry = true;
}

void hot_describe_held_changes(struct hot *hot, bool is_on)
{
    ASSERT(hot_is_holding(hot) && hot_descriptions_size(hot) == 0);
    if (is_on == hot_has_change_stream(hot))
        return;
    hot_changes_free(hot->changes);
    hot->changes = is_on ? hot_changes_new() : NULL;
}

/* ---- slots ---- */

static size_t count_objects(const struct held_changes *held)
{
    return held->slots.size / sizeof(uint32_t);
}

static struct held_slot *slot_at(const struct hot *hot, const struct held_changes *held, size_t at)
{
    uint32_t position;
    memcpy(&position, held->slots.data + at * sizeof(position), sizeof(position));
    return &hot->held.slots[position];
}

/* ---- the end of a part ---- */

static void wake_waiters(struct hot *hot, const struct keyspace *keyspace, struct bytes key)
{
    signals_send(&hot->signals,
                 (struct signal){.database = keyspace->database, .receivers = EDIT_SIGNALS_WAITERS},
                 key);
}

bool hot_is_loading_held(const struct hot *hot, const struct held_changes *held)
{
    for (size_t i = 0; i < count_objects(held); i++) {
        if (slot_at(hot, held, i)->slot.object->state == OBJECT_LOADING_BODY)
            return true;
    }
    return false;
}

/* A woken request may have found no data in a held object, so it is woken again. */
void hot_drop_held(struct hot *hot, struct held_changes *held)
{
    ASSERT(hot->held.active != held);
    for (size_t i = 0; i < count_objects(held); i++) {
        const struct hot_slot slot = hot_free_held_slot(&hot->held, slot_at(hot, held, i));
        ASSERT(slot.object->state != OBJECT_LOADING_BODY);
        slot.keyspace->is_complete &= !slot.object->is_logged;
        wake_waiters(hot, slot.keyspace, object_key(slot.object));
        hot_object_drop(hot, slot.keyspace, slot.object);
    }
    buf_clear(&held->slots);
    held_fini(held);
}

void hot_notify_watches_of_held(struct hot *hot, const struct held_changes *held)
{
    struct watch_table *watches = hot->signals.watches;
    for (size_t i = 0; i < count_objects(held) && !watch_is_empty(watches); i++) {
        const struct held_slot *at = slot_at(hot, held, i);
        struct bytes key = object_key(at->slot.object);
        if (at->is_written)
            watch_notify_key(watches, at->slot.keyspace->database, key);
        else if (at->receivers == EDIT_SIGNALS_ALL)
            watch_notify_expired_key(watches, at->slot.keyspace->database, key);
    }
}

/* Encoding these rows changes the value: it gets an object id, and its chunks and pages count as
 * written. So they are kept for hot_release_held, as those of a savepoint are. */
static void encode_element_rows(struct hot *hot, struct hot_slot *slot, struct buf *rows)
{
    slot->index = hot->open_index;
    hot_append_element_rows(hot, slot, rows);
    hot_append_expiry_rows(slot, rows);
    slot->logged_due_ms = hot_earliest_expiry_ms(slot->object);
    if (hot_paged_of(slot->object) != NULL)
        paged_keep_written_pages(hot_paged_of(slot->object), UINT64_MAX);
}

void hot_prepare_held(struct hot *hot, struct held_changes *held, struct buf *deltas,
                      struct buf *rows)
{
    ASSERT(hot->is_open && !hot_is_holding(hot) && !hot->is_only_copy);
    if (held->is_whole) {
        hot_encode_and_undo_open_entry(hot, rows);
        return;
    }
    int64_t sizes[KEYSPACE_COUNT] = {0};
    for (size_t i = 0; i < count_objects(held); i++) {
        struct hot_slot *slot = &slot_at(hot, held, i)->slot;
        sizes[slot->keyspace->database] +=
            (int64_t)(hot_measure_object(slot->object) - slot->logged_size);
        encode_element_rows(hot, slot, &held->rows);
    }
    buf_append(rows, buf_bytes(&held->rows));
    for (size_t i = 0; i < count_objects(held); i++)
        hot_append_key_row(&slot_at(hot, held, i)->slot, rows);
    for (int i = 0; i < KEYSPACE_COUNT; i++) {
        const struct txn_delta delta = {hot->databases[i]->id, held->counts[i].keys,
                                        held->counts[i].expiring, sizes[i]};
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

static void add_delta(struct hot *hot, struct keyspace *keyspace, struct txn_delta delta)
{
    const int64_t max = INT64_C(1) << 56;
    if (delta.keys == 0 && delta.expiring == 0 && delta.size == 0)
        return;
    keyspace->keys = add_count(keyspace->keys, delta.keys, max);
    keyspace->expiring = add_count(keyspace->expiring, delta.expiring, keyspace->keys);
    keyspace->size = add_count(keyspace->size, delta.size, max);
    keyspace->counts_changed = true;
    hot_use_keyspace(hot, keyspace->database);
}

void hot_release_held(struct hot *hot, struct held_changes *held)
{
    ASSERT(hot->is_open && !hot_has_savepoint(hot) && !hot_is_holding(hot));
    buf_append(&hot->open_rows, buf_bytes(&held->rows));
    hot->open_size += held->size;
    for (int i = 0; i < KEYSPACE_COUNT; i++)
        add_delta(
            hot, hot->databases[i],
            (struct txn_delta){.keys = held->counts[i].keys, .expiring = held->counts[i].expiring});
    for (size_t i = 0; i < count_objects(held); i++) {
        bool wakes = slot_at(hot, held, i)->receivers != EDIT_SIGNALS_NOBODY;
        struct hot_slot slot = hot_free_held_slot(&hot->held, slot_at(hot, held, i));
        slot.index = hot->open_index;
        hot_append_slot(hot, slot);
        /* An internal key that was created and deleted has no row, but the entry needs one. */
        slot.keyspace->counts_changed |= !object_is_present(slot.object);
        if (hot_paged_of(slot.object) != NULL)
            paged_keep_written_pages(hot_paged_of(slot.object), hot->open_index);
        if (wakes)
            wake_waiters(hot, slot.keyspace, object_key(slot.object));
    }
    buf_clear(&held->slots);
    held_fini(held);
}

/* ---- prepared parts without objects ---- */

/* The counts now differ from the applied ones, although the ring shows no change. So all replies
 * wait for the entry, as after a flush. */
void hot_add_prepared_part(struct hot *hot, const struct txn_prepared *part)
{
    ASSERT(!hot_is_holding(hot));
    hot_add_rows(hot, part->rows);
    hot->map_index = hot->open_index;
    struct txn_delta delta;
    for (struct bytes rest = part->deltas; txn_delta_next(&rest, &delta);) {
        struct keyspace *keyspace = hot_find_keyspace(hot, delta.ksid);
        if (keyspace != NULL)
            add_delta(hot, keyspace, delta);
    }
}

void hot_drop_changed_keys(struct hot *hot, struct bytes rows)
{
    struct row row;
    struct row_key key;
    while (rows_next(&rows, &row) == ROWS_OK) {
        if (row.key.data[0] != ROW_KIND_KEY || !row_key_decode(row.key, &key))
            continue;
        struct keyspace *keyspace = hot_find_keyspace(hot, key.ksid);
        if (keyspace == NULL)
            continue;
        struct object *object = table_find(&keyspace->table, row_key_order(&key), key.name);
        if (object == NULL || !object->is_ahead) /* A later change replaces the row. */
            hot_make_key_cold(hot, keyspace, object);
        wake_waiters(hot, keyspace, key.name);
    }
}

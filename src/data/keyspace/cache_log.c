/* The object cache and the log: this file turns changes into the rows of an entry, follows applied
 * entries, and restores the applied state when leadership is lost.
 *
 * On the leader an applied entry changes no object, because memory already contains its effect. It
 * only releases the slots of the ring. A follower has not executed the entry: it applies the rows
 * to its objects (cache_mirror.c), or drops the objects and loads them again when they are needed.
 *
 * Rows that cache_mirror_entry receives may come from another member, and are checked (L11). */
#include "base/codec/row_key.h"
#include "base/util/mutants.h"
#include "data/keyspace/cache_describe.h"
#include "data/keyspace/cache_internal.h"
#include "data/keyspace/cache_unfinished.h"
#include "data/keyspace/catalog.h"
#include "data/keyspace/database_rows.h"
#include "data/keyspace/head_row.h"
#include "data/keyspace/unapplied_order.h"
#include "data/keyspace/watch.h"
#include "data/registry/services.h"
#include "data/registry/types.h"

enum {
    /* The event loop releases this many changes in one to four milliseconds. Only an entry with
     * more changes is released in several turns, so the ring does not grow. */
    RELEASED_AT_ONCE = 5000,
    /* If an entry of another leader changes more keys, all objects are dropped. */
    DROPPED_AT_ONCE = 50000,
};

static void append_keyspace_ids(struct object_cache *cache, struct buf *rows)
{
    ASSERT(cache->is_open);
    struct buf key = {0}, value = {0};
    row_key_append_meta(&key, CACHE_MAP_NAME);
    database_encode_map(cache, &value);
    rows_append(rows, ROW_PUT, buf_bytes(&key), buf_bytes(&value));
    buf_free(&key);
    buf_free(&value);
}

static void append_key_counts(struct keyspace *keyspace, struct buf *rows)
{
    database_append_counts(rows, keyspace->id,
                           (struct key_totals){keyspace->keys, keyspace->expiring, keyspace->size});
    keyspace->counts_changed = false;
}

/* Appends the element rows of a value that has become too large for its K row or needs a page
 * index, and gives it an object id. A value that already has element rows needs nothing here,
 * because commands append these rows immediately. */
static void append_value_rows(struct object_cache *cache, const struct cache_slot *slot,
                              struct buf *rows)
{
    struct value *value = object_tail_pointer(slot->object);
    if (value_is_paged(value)) {
        cache_append_page_rows(cache, value, rows);
        return;
    }
    const struct type *type = type_of(value->type);
    uint64_t size = object_value_size(slot->object);
    bool needs_index =
        size >= cache->pages->policy.cache_min && cache_needs_index_first(cache, value->type, size);
    if (value->object_id == 0 && (needs_index || !type_fits_key_row(value))) {
        value_set_object_id(value, cache_new_object_id(cache));
        type->emit(value, rows);
    }
    if (needs_index)
        cache_offer_for_conversion(cache, slot->keyspace, slot->object);
}

/* Forgets which chunks of a string have changed. Only a string with chunk rows needs to know. */
static void forget_changed_chunks(struct keyspace *keyspace, struct string_raw *raw)
{
    ASSERT(raw->object_id == 0 && mem_size(raw->dirty) <= keyspace->memory);
    keyspace->memory -= mem_size(raw->dirty);
    string_raw_clear_dirty(raw);
}

void cache_append_element_rows(struct object_cache *cache, const struct cache_slot *slot,
                               struct buf *rows)
{
    ASSERT(slot->index == cache->open_index);
    struct object *object = slot->object;
    if (object->encoding == ENCODING_RAW) {
        struct string_raw *raw = object_tail_pointer(object);
        if (raw->object_id == 0 && raw->size > STRING_EDITED_INLINE_MAX)
            string_raw_set_object_id(raw, cache_new_object_id(cache));
        if (raw->object_id != 0 && raw->data != NULL) {
            slot->keyspace->memory -= string_raw_memory(raw);
            string_raw_append_changed_chunks(raw, rows);
            slot->keyspace->memory += string_raw_memory(raw);
        } else if (string_raw_pages(raw) != NULL) {
            string_raw_append_changed_pages(raw, cache->open_index, rows);
        } else if (raw->object_id == 0) {
            forget_changed_chunks(slot->keyspace, raw);
        }
    }
    if (object->encoding == ENCODING_VALUE)
        append_value_rows(cache, slot, rows);
}

void cache_append_expiry_rows(const struct cache_slot *slot, struct buf *rows)
{
    const struct object *object = slot->object;
    int64_t due_ms = cache_earliest_expiry_ms(object);
    if (due_ms == slot->logged_due_ms)
        return;
    if (slot->logged_due_ms != 0)
        head_row_append_expiry(rows, ROW_DELETE, slot->keyspace->id, object, slot->logged_due_ms);
    if (due_ms != 0)
        head_row_append_expiry(rows, ROW_PUT, slot->keyspace->id, object, due_ms);
}

_Static_assert((int)DATABASE_MAX == (int)ROW_NAMING_DATABASES, "one id for each database");
_Static_assert((int)SERVICE_COUNT <= (int)ROW_SERVICES_MAX, "no service has a naming id");

/* Names a changed key that gets no K row. No client watches or caches an internal key. */
static void append_naming_row(const struct cache_slot *slot, struct buf *rows)
{
    if (!keyspace_is_internal(slot->keyspace))
        head_row_append_naming(rows, slot->keyspace->database, slot->object);
}

/* Appends the K row of a changed key. is_logged is true if the key already had a K row. A new key
 * is written with ROW_PUT_NEW, so that every node adds the key to its key filter. A key that was
 * created and deleted in the same entry is named, because a client may have cached it. It gets no
 * delete of its K row, because the key filter would lose a hash that it never got. */
void cache_append_key_row(const struct cache_slot *slot, struct buf *rows)
{
    struct object *object = slot->object;
    ASSERT(object->state != OBJECT_LOADING);
    if (object_is_present(object))
        head_row_append(rows, object->is_logged ? ROW_PUT : ROW_PUT_NEW, slot->keyspace->id,
                        object);
    else if (object->is_logged)
        head_row_append(rows, ROW_DELETE, slot->keyspace->id, object);
    else if (!NODE_MUTANT(brief_keys_are_not_named))
        append_naming_row(slot, rows);
}

static uint64_t measure_value(const struct object_cache *cache, const struct value *value)
{
    if (value_is_paged(value))
        return cache_paged_value_size(value, cache->has_rows_in_memory);
    bool counts_rows =
        cache->has_rows_in_memory && (value->object_id != 0 || !type_fits_key_row(value));
    return value_memory(value) + (counts_rows ? value->count * (uint64_t)CACHE_ROW_MEMORY : 0);
}

uint64_t cache_measure_object(const struct object_cache *cache, struct object *object)
{
    if (object->encoding == ENCODING_VALUE && object->state == OBJECT_LOADED) {
        const struct value *value = object_tail_pointer(object);
        uint64_t units = measure_value(cache, value) / OBJECT_SIZE_UNIT;
        const struct sized_tail tail =
            sized_tail_of(value, units < UINT32_MAX ? (uint32_t)units : UINT32_MAX);
        memcpy(object_tail(object), &tail, sizeof(tail));
    }
    return cache_counted_size(cache, object);
}

void cache_begin_delta(struct object_cache *cache, uint16_t first_slot)
{
    ASSERT(!cache->is_open && first_slot > 0);
    cache->delta_slot = first_slot;
    CACHE_FOR_EACH(database, cache)
        database->keyspace->delta = (struct key_totals){0};
}

/* The size of the keyspace may come from a wrong N row, so it is kept above 0 (L11). */
void cache_record_size(const struct object_cache *cache, const struct cache_slot *slot,
                       uint64_t size, bool has_expiry)
{
    struct keyspace *keyspace = slot->keyspace;
    if (cache_has_delta(cache) && slot->object->order >> 48 >= cache->delta_slot) {
        keyspace->delta.keys += (size > 0) - (slot->logged_size > 0);
        keyspace->delta.expiring += has_expiry - slot->had_expiry;
        keyspace->delta.size += (int64_t)(size - slot->logged_size);
    }
    if (size == slot->logged_size)
        return;
    keyspace->size += (int64_t)(size - slot->logged_size);
    if (keyspace->size < 0)
        keyspace->size = 0;
    keyspace->counts_changed = true;
}

static void clear_open_rows(struct object_cache *cache)
{
    if (cache->open_rows.capacity > CACHE_GARBAGE_SIZE)
        buf_free(&cache->open_rows);
    buf_clear(&cache->open_rows);
}

void cache_close_entry(struct object_cache *cache, struct buf *rows)
{
    ASSERT(cache->is_open && cache->open_index > cache->released && cache->held.active == NULL);
    ASSERT(cache->head <= cache->open_from && cache->open_from <= cache->tail);
    for (uint64_t at = cache->open_from; at < cache->tail; at++) {
        const struct cache_slot *slot = &cache->ring[at & cache->ring_mask];
        if (slot->object != NULL)
            cache_record_size(cache, slot, cache_measure_object(cache, slot->object),
                              object_is_present(slot->object) && slot->object->has_expire);
    }
    if (cache_has_change_stream(cache))
        cache_append_changes_row(cache, rows);
    if (cache->map_changed)
        append_keyspace_ids(cache, rows);
    cache->map_changed = false;
    catalog_append_changes(cache->catalog, rows);
    CACHE_FOR_EACH(database, cache) {
        if (database->keyspace->counts_changed)
            append_key_counts(database->keyspace, rows);
    }
    buf_append(rows, buf_bytes(&cache->open_rows));
    clear_open_rows(cache);
    for (uint64_t at = cache->open_from; at < cache->tail; at++) {
        struct cache_slot *slot = &cache->ring[at & cache->ring_mask];
        if (slot->object == NULL)
            continue;
        cache_append_element_rows(cache, slot, rows);
        cache_append_expiry_rows(slot, rows);
    }
    for (uint64_t at = cache->open_from; at < cache->tail; at++) {
        struct cache_slot *slot = &cache->ring[at & cache->ring_mask];
        if (slot->object == NULL)
            continue;
        cache_append_key_row(slot, rows);
        slot->object->is_logged = object_is_present(slot->object);
        if (cache->policy.ignores_reads)
            cache_record_cold_use(cache, slot->keyspace, slot->object);
    }
    cache->open_from = cache->tail;
    cache->is_open = false;
}

/* ---- M and N rows ---- */

static struct cache_flushed *find_flushed_keyspace(const struct object_cache *cache, uint32_t id)
{
    for (size_t i = 0; i < cache->flushes.count; i++) {
        if (cache->flushes.at[i].id == id)
            return &cache->flushes.at[i];
    }
    return NULL;
}

/* Reads the counts of a keyspace from the value of its N row. If an entry that is not applied yet
 * has flushed the keyspace, stores the counts in cache->flushes: the keyspace is restored with them
 * if that entry is never committed. If the row is damaged, the counts do not change, and some keys
 * of the keyspace may be missing in memory. */
static void read_applied_key_counts(struct object_cache *cache, uint32_t ksid, struct bytes value)
{
    int64_t keys, expiring, size;
    struct keyspace *keyspace = cache_use_keyspace_of_row(cache, ksid);
    if (!database_decode_counts(value, &keys, &expiring, &size)) {
        if (keyspace != NULL)
            keyspace->is_complete = false;
        return;
    }
    struct cache_flushed *flushed = keyspace == NULL ? find_flushed_keyspace(cache, ksid) : NULL;
    if (keyspace != NULL) {
        keyspace->keys_applied = keys;
        keyspace->expiring_applied = expiring;
        keyspace->size_applied = size;
    } else if (flushed != NULL) {
        flushed->keys_applied = keys;
        flushed->expiring_applied = expiring;
        flushed->size_applied = size;
    }
}

static void set_applied_ids(struct object_cache *cache, struct database_map map)
{
    cache->applied_next_id = map.next_id;
    CACHE_FOR_EACH(database, cache)
        database->applied_id = keyspace_initial_id(database->number);
    uint32_t id;
    for (int number; database_map_next(&map, &number, &id);)
        cache_use_database(cache, number)->applied_id = id;
}

/* Returns false, without any change, if the row is damaged. */
static bool read_applied_ids(struct object_cache *cache, struct bytes value)
{
    struct database_map map;
    if (!database_decode_map(value, &map))
        return false;
    set_applied_ids(cache, map);
    return true;
}

/* Applies a row with a catalog entry, with the keyspace ids of the databases or an unfinished
 * object (M rows), or with the key counts of a keyspace (N row). Returns false for all other
 * rows. */
static bool apply_meta_row(struct object_cache *cache, const struct row *row)
{
    ASSERT(row->key.size > 0); /* rows_next refuses empty keys. */
    struct row_key key;
    if (catalog_apply_row(cache->catalog, cache->released, row) ||
        cache_apply_unfinished_row(cache, row))
        return true;
    if ((row->key.data[0] != ROW_KIND_META && row->key.data[0] != ROW_KIND_KEYSPACE) ||
        row->op == ROW_DELETE || !row_key_decode(row->key, &key))
        return false;
    if (key.kind == ROW_KIND_META && bytes_equal(key.name, CACHE_MAP_NAME))
        return read_applied_ids(cache, row->value);
    if (key.kind == ROW_KIND_KEYSPACE)
        read_applied_key_counts(cache, key.ksid, row->value);
    return true;
}

/* Updates the key filter for an applied row, on leaders and followers. The filter does not have
 * keys that are not applied yet. Their objects are in the ring and cannot be dropped, so no lookup
 * needs the filter for them. */
static void update_key_filter(struct object_cache *cache, const struct row *row)
{
    ASSERT(row->key.size > 0);
    struct row_key key;
    if (row->op == ROW_PUT || row->key.data[0] != ROW_KIND_KEY || !row_key_decode(row->key, &key))
        return;
    struct keyspace *keyspace = cache_use_keyspace_of_row(cache, key.ksid);
    if (keyspace != NULL && !NODE_MUTANT(new_keys_miss_the_filter))
        key_filter_apply_row(&keyspace->filter, row, row_key_order(&key));
}

/* ---- applied entries that this node executed ---- */

/* Frees the ring if it is empty and large, so that one large transaction does not occupy memory for
 * ever. */
static void shrink_ring(struct object_cache *cache)
{
    ASSERT(cache->head <= cache->tail);
    if (cache->head < cache->tail)
        return;
    unapplied_order_free(cache->unapplied_order);
    cache->unapplied_order = NULL;
    if (cache->ring_mask < CACHE_RING_KEPT)
        return;
    mem_free(cache->ring);
    cache->ring = mem_zero(CACHE_RING_MIN * sizeof(*cache->ring));
    cache->ring_mask = CACHE_RING_MIN - 1;
}

bool cache_has_applied_changes(const struct object_cache *cache)
{
    return cache->head < cache->open_from &&
           cache->ring[cache->head & cache->ring_mask].index <= cache->released;
}

/* Returns how many changes to release at once if the next one is the oldest of its entry: all
 * changes of the entry, or a slice if there are very many. */
static size_t choose_release_count(const struct object_cache *cache)
{
    uint64_t at = cache->head + RELEASED_AT_ONCE;
    bool is_large = at < cache->open_from && cache->ring[at & cache->ring_mask].index ==
                                                 cache->ring[cache->head & cache->ring_mask].index;
    return is_large ? RELEASED_AT_ONCE : SIZE_MAX;
}

static bool leaves_memory_when_applied(const struct object_cache *cache,
                                       const struct cache_slot *slot)
{
    const struct object *object = slot->object;
    if (keyspace_is_of_service(slot->keyspace->database) &&
        service_is_key_transient(slot->keyspace->database, object_key(object)))
        return object->state == OBJECT_LOADED && object->pins == 0;
    return cache->drops_applied_strings && object->type == TYPE_STRING &&
           object->encoding != ENCODING_RAW && object->pins == 0;
}

/* Drops the tombstones of deleted keys. */
void cache_release_applied_changes(struct object_cache *cache)
{
    ASSERT(cache->head <= cache->open_from && cache->open_from <= cache->tail);
    uint64_t index = 0;
    for (size_t left = 1; left > 0 && cache_has_applied_changes(cache); left--) {
        struct cache_slot *slot = &cache->ring[cache->head & cache->ring_mask];
        if (slot->index != index)
            left = choose_release_count(cache);
        index = slot->index;
        ASSERT(slot->object == NULL || cache_ring_position(cache, slot->object) == cache->head);
        cache->head++;
        if (slot->object == NULL)
            continue;
        cache_leave_ring(slot);
        if (slot->object->state == OBJECT_ABSENT)
            cache_object_drop(cache, slot->keyspace, slot->object);
        else if (leaves_memory_when_applied(cache, slot))
            cache_page_out_object(cache, slot->keyspace, slot->object);
    }
    shrink_ring(cache);
}

/* Removes flushed keyspaces from cache->flushes if their flush is applied (up to the log index
 * `index`), because such a keyspace is never restored. */
static void remove_applied_flushes(struct object_cache *cache, uint64_t index)
{
    ASSERT(index == cache->released);
    size_t count = 0;
    while (count < cache->flushes.count && cache->flushes.at[count].index <= index)
        count++;
    if (count == 0)
        return;
    cache->flushes.count -= count;
    memmove(cache->flushes.at, cache->flushes.at + count,
            cache->flushes.count * sizeof(*cache->flushes.at));
}

void cache_handle_own_applied_entry(struct object_cache *cache, uint64_t index, struct bytes rows)
{
    ASSERT(index > cache->released);
    ASSERT(!cache->is_open || index < cache->open_index); /* the open entry is not in the log yet */
    cache->released = index;
    struct row row;
    while (rows_next(&rows, &row) == ROWS_OK) {
        if (!apply_meta_row(cache, &row))
            update_key_filter(cache, &row);
    }
    cache_release_applied_changes(cache);
    remove_applied_flushes(cache, index);
}

/* ---- applied entries of other leaders ---- */

/* Prepares a keyspace that has rows in LevelDB, but no objects in memory. If it has keys, or if its
 * N row was damaged, it is not complete in memory, and a scan must build its filter. */
static void mark_keyspace_incomplete(struct keyspace *keyspace)
{
    ASSERT(keyspace->table.count == 0);
    keyspace->is_complete &= keyspace->keys_applied == 0;
    if (!keyspace->is_complete)
        key_filter_reset(&keyspace->filter);
}

/* Creates a keyspace that a database has in the applied state, but not in memory. It is either new,
 * or this node had flushed it by an entry that was never committed. In the second case its rows
 * exist, but its objects were dropped. */
static struct keyspace *restore_keyspace(const struct object_cache *cache,
                                         const struct cache_database *database)
{
    ASSERT(database->number < DATABASE_MAX); /* Only databases are flushed. */
    struct keyspace *keyspace = cache_keyspace_new(database->applied_id, database->number);
    const struct cache_flushed *flushed = find_flushed_keyspace(cache, keyspace->id);
    /* The filter may lack keys that were added to the filter of the earlier struct. */
    if (cache->is_updating_filters)
        key_filter_reset(&keyspace->filter);
    if (flushed == NULL)
        return keyspace;
    keyspace->keys_applied = flushed->keys_applied;
    keyspace->expiring_applied = flushed->expiring_applied;
    keyspace->size_applied = flushed->size_applied;
    mark_keyspace_incomplete(keyspace);
    return keyspace;
}

/* Removes the keyspace with this id from a list that is linked by keyspace.next. */
static struct keyspace *take_keyspace(struct keyspace **list, uint32_t id)
{
    while (*list != NULL && (*list)->id != id)
        list = &(*list)->next;
    struct keyspace *taken = *list;
    if (taken != NULL)
        *list = taken->next;
    return taken;
}

/* Gives each database the keyspace that it has in the applied state. After SWAPDB the keyspaces
 * keep their objects. */
static void assign_applied_keyspaces(struct object_cache *cache)
{
    ASSERT(!cache->is_open && cache->head == cache->tail);
    cache->next_id = cache->applied_next_id;
    struct keyspace *replaced = NULL;
    CACHE_FOR_EACH(database, cache) {
        if (database->keyspace->id == database->applied_id)
            continue;
        database->keyspace->next = replaced;
        replaced = database->keyspace;
        cache_end_delta(cache);
    }
    CACHE_FOR_EACH(database, cache) {
        if (database->keyspace->id == database->applied_id)
            continue;
        struct keyspace *swapped = take_keyspace(&replaced, database->applied_id);
        database->keyspace = swapped != NULL ? swapped : restore_keyspace(cache, database);
        database->keyspace->database = database->number;
        watch_notify_database(cache->signals.watches, database->number, NULL, NULL);
    }
    while (replaced != NULL) {
        struct keyspace *flushed = take_keyspace(&replaced, replaced->id);
        cache_clear_ring_slots(cache, flushed);
        garbage_add_keyspace(&cache->garbage, flushed);
    }
}

/* Sets the counts of the keyspace to the counts as of the applied index. */
static void reset_counts(struct keyspace *keyspace)
{
    keyspace->keys = keyspace->keys_applied;
    keyspace->expiring = keyspace->expiring_applied;
    keyspace->size = keyspace->size_applied;
    keyspace->has_restored_counts = true;
}

/* Sets the key counts of all databases to the counts as of the applied index. */
static void reset_to_applied_counts(struct object_cache *cache)
{
    ASSERT(!cache->is_open && cache->head == cache->tail);
    CACHE_FOR_EACH(database, cache) {
        reset_counts(database->keyspace);
        database->keyspace->counts_changed = false;
    }
}

/* Notifies the watches of a changed key. If the key is deleted, watches that were set after it had
 * expired are not notified. */
static void notify_watches(struct object_cache *cache, const struct row *row, int database,
                           struct bytes key)
{
    ASSERT(database >= 0 && database < KEYSPACE_MAX);
    if (watch_is_empty(cache->signals.watches))
        return;
    if (row->op == ROW_DELETE)
        watch_notify_expired_key(cache->signals.watches, database, key);
    else
        watch_notify_key(cache->signals.watches, database, key);
}

static bool is_being_loaded(const struct object *object)
{
    return object != NULL &&
           (object->state == OBJECT_LOADING || object->state == OBJECT_LOADING_BODY);
}

/* An object that is being loaded is only marked as stale, because the load still uses it. */
void cache_make_key_cold(struct object_cache *cache, struct keyspace *keyspace,
                         struct object *object)
{
    keyspace->is_complete = false;
    if (is_being_loaded(object))
        object->is_stale = 1;
    else if (object != NULL)
        cache_object_drop(cache, keyspace, object);
}

/* Updates or drops the object of a changed key. */
static void apply_key_row(struct object_cache *cache, struct mirrored_entry *entry,
                          const struct row *row, const struct row_key *key)
{
    /* The ring is empty, so every object equals its applied rows. */
    ASSERT(cache->head == cache->tail);
    if (row_ksid_is_naming(key->ksid)) {
        /* The key was written, so this also concerns a watch that was set after an expiry. */
        if (!watch_is_empty(cache->signals.watches))
            watch_notify_key(cache->signals.watches, (int)(key->ksid - ROW_NAMING_KSID), key->name);
        return;
    }
    struct keyspace *keyspace = cache_use_keyspace_of_row(cache, key->ksid);
    if (keyspace == NULL)
        return;
    notify_watches(cache, row, keyspace->database, key->name);
    uint64_t order = row_key_order(key);
    struct object *object = table_find(&keyspace->table, order, key->name);
    if (entry->mirror == NULL || keyspace->database >= DATABASE_MAX || is_being_loaded(object) ||
        !cache_mirror_key_row(cache, entry, keyspace, object, row, key))
        cache_make_key_cold(cache, keyspace, object);
}

void cache_mirror_entry(struct object_cache *cache, uint64_t index, struct bytes rows,
                        struct cache_mirror *mirror, bool has_elements)
{
    struct mirrored_entry entry = {.mirror = mirror,
                                   .rows = has_elements ? rows : bytes_of(NULL, 0)};
    ASSERT(cache->flushes.count == 0);
    ASSERT(cache->head == cache->tail && !cache->is_open && index > cache->released);
    cache->released = index;
    cache_end_delta(cache);
    struct row row;
    struct row_key key;
    while (rows_next(&rows, &row) == ROWS_OK) {
        uint8_t kind = row.key.data[0];
        if (kind == ROW_KIND_META) {
            (void)apply_meta_row(cache, &row);
            assign_applied_keyspaces(cache);
        } else if (kind == ROW_KIND_KEYSPACE) {
            (void)apply_meta_row(cache, &row);
        } else if (kind == ROW_KIND_KEY && row_key_decode(row.key, &key)) {
            update_key_filter(cache, &row);
            apply_key_row(cache, &entry, &row, &key);
        }
    }
    buf_free(&entry.ranges);
    reset_to_applied_counts(cache);
}

bool cache_update_filters(struct object_cache *cache, enum row_op op, struct bytes *rows,
                          size_t count)
{
    ASSERT(op == ROW_PUT_NEW || op == ROW_DELETE);
    struct row row;
    cache->is_updating_filters = true;
    for (; count > 0 && rows_next(rows, &row) == ROWS_OK; count--) {
        if (row.op == op)
            update_key_filter(cache, &row);
    }
    return count > 0 || rows->size == 0;
}

void cache_end_filter_update(struct object_cache *cache)
{
    cache->is_updating_filters = false;
}

/* Drops all objects of a database in O(1): they become garbage, which a helper thread frees. Counts
 * and key filter do not change. */
static void drop_all_objects(struct object_cache *cache, struct cache_database *database)
{
    struct keyspace *old = database->keyspace;
    old->is_complete &= old->keys_applied == 0;
    if (old->table.count == 0)
        return;
    struct keyspace *fresh = mem_alloc(sizeof(*fresh));
    *fresh = *old;
    fresh->table = (struct table){0};
    object_pool_init(&fresh->pool);
    fresh->memory = 0;
    fresh->paged = NULL;
    fresh->unapplied_from = cache->tail;
    database->keyspace = fresh;
    old->filter = (struct key_filter){0};
    garbage_add_keyspace(&cache->garbage, old);
}

void cache_mirror_key_rows(struct object_cache *cache, struct bytes rows, size_t count,
                           struct cache_mirror *mirror)
{
    ASSERT(cache->head == cache->tail && !cache->is_open);
    struct mirrored_entry entry = {.mirror = mirror};
    struct row row;
    struct row_key key;
    if (count > DROPPED_AT_ONCE) {
        CACHE_FOR_EACH(database, cache)
            drop_all_objects(cache, database);
        watch_notify_database(cache->signals.watches, EVERY_DATABASE, NULL, NULL);
        return;
    }
    while (rows_next(&rows, &row) == ROWS_OK) {
        if (row_key_decode(row.key, &key))
            apply_key_row(cache, &entry, &row, &key);
    }
}

/* Drops all objects in the ring. They are loaded again from the applied rows when a command needs
 * them. If there are very many, all other objects are dropped, too, unless some are held. */
static void drop_objects_in_ring(struct object_cache *cache)
{
    if (cache->tail - cache->head > DROPPED_AT_ONCE && cache->held.count == 0) {
        CACHE_FOR_EACH(database, cache)
            drop_all_objects(cache, database);
        cache->head = cache->tail;
    }
    for (; cache->head < cache->tail; cache->head++) {
        struct cache_slot *slot = &cache->ring[cache->head & cache->ring_mask];
        if (slot->object == NULL)
            continue;
        ASSERT(cache_ring_position(cache, slot->object) == cache->head);
        cache_leave_ring(slot);
        slot->keyspace->is_complete = false;
        cache_object_drop(cache, slot->keyspace, slot->object);
    }
    cache->open_from = cache->tail;
    shrink_ring(cache);
}

static void return_to_applied_state(struct object_cache *cache)
{
    ASSERT(!cache->is_replica && !cache->is_expiring);
    cache_clear_savepoint(cache);
    drop_objects_in_ring(cache);
    cache->is_open = false;
    cache->map_changed = false;
    cache->map_index = 0;
    clear_open_rows(cache);
    cache_drop_descriptions(cache);
    catalog_drop_unapplied_changes(cache->catalog);
    assign_applied_keyspaces(cache);
    cache->flushes.count = 0;
    reset_to_applied_counts(cache);
}

/* It is not known yet whether the entries that are unapplied will be committed. So memory returns
 * to the applied state. If the entries are committed, they arrive through cache_mirror_entry. */
void cache_drop_unapplied_changes(struct object_cache *cache)
{
    ASSERT(cache->held.count == 0 && cache->held.active == NULL);
    return_to_applied_state(cache);
    cache->is_replica = true;
    cache->open_index = 0;
}

void cache_undo_open_entry(struct object_cache *cache)
{
    ASSERT(cache->is_open && !cache_has_earlier_changes(cache));
    ASSERT(cache->open_index == cache->released + 1);
    return_to_applied_state(cache);
}

void cache_encode_and_undo_open_entry(struct object_cache *cache, struct buf *rows)
{
    ASSERT(cache->open_index == cache->released + 1);
    struct cache_changes *changes = cache->changes;
    cache->changes = NULL;
    cache_close_entry(cache, rows);
    cache->changes = changes;
    cache_end_delta(cache);
    return_to_applied_state(cache);
}

void cache_set_term(struct object_cache *cache, uint64_t term)
{
    ASSERT(term > 0 && term < 1ULL << 24);
    /* A node leads a term at most once, so an object id is never assigned twice. */
    ASSERT(term << 40 > cache->last_object_id);
    ASSERT(!cache->is_open && cache->head == cache->tail);
    cache->is_replica = false;
    cache->last_object_id = term << 40;
}

/* True if half of the object ids of this term are used. The leader then steps down, because the
 * next term has new ids. */
bool cache_needs_new_term(const struct object_cache *cache)
{
    return (cache->last_object_id & OBJECTS_OF_TERM_MAX) >= OBJECTS_OF_TERM_MAX / 2;
}

/* Restores the keyspace ids of the databases. If the row is damaged, the databases keep their
 * initial ids. */
void cache_restore_keyspace_ids(struct object_cache *cache, struct bytes value)
{
    ASSERT(cache->tail == 1); /* no key has changed yet */
    if (read_applied_ids(cache, value))
        assign_applied_keyspaces(cache);
}

void cache_restore_key_counts(struct object_cache *cache, uint32_t ksid, struct bytes value)
{
    ASSERT(cache->head == cache->tail);
    read_applied_key_counts(cache, ksid, value);
    struct keyspace *keyspace = cache_find_keyspace(cache, ksid);
    if (keyspace == NULL || NODE_MUTANT(counts_are_not_restored))
        return;
    reset_counts(keyspace);
    mark_keyspace_incomplete(keyspace);
}

/* Replaces all databases by empty ones, because the rows of the old objects no longer exist. */
static void replace_by_empty_databases(struct object_cache *cache)
{
    ASSERT(cache->head == cache->tail);
    CACHE_FOR_EACH(database, cache) {
        cache_clear_ring_slots(cache, database->keyspace);
        garbage_add_keyspace(&cache->garbage, database->keyspace);
        database->keyspace = cache_keyspace_new(database->applied_id, database->number);
    }
}

void cache_forget_keys(struct object_cache *cache)
{
    ASSERT(cache->head == cache->tail && !cache->is_open && !cache->is_updating_filters);
    CACHE_FOR_EACH(database, cache) {
        struct keyspace *old = database->keyspace;
        struct keyspace *empty = database->keyspace = cache_keyspace_new(old->id, database->number);
        empty->keys_applied = old->keys_applied;
        empty->expiring_applied = old->expiring_applied;
        empty->size_applied = old->size_applied;
        reset_counts(empty);
        mark_keyspace_incomplete(empty);
        if (empty->filter.complete == NULL)
            key_filter_inherit(&empty->filter, &old->filter);
        garbage_add_keyspace(&cache->garbage, old);
    }
    watch_notify_database(cache->signals.watches, EVERY_DATABASE, NULL, NULL);
}

void cache_replace_by_snapshot(struct object_cache *cache, uint64_t index, struct bytes rows)
{
    ASSERT(cache->is_replica);
    ASSERT(cache->head == cache->tail && !cache->is_open && cache->flushes.count == 0);
    struct row row;
    cache->released = index;
    if (NODE_MUTANT(installs_keep_objects))
        return;
    set_applied_ids(cache, DATABASE_MAP_INITIAL); /* An M row may replace them. */
    catalog_clear(cache->catalog);
    id_list_clear(&cache->unfinished);
    for (struct bytes rest = rows; rows_next(&rest, &row) == ROWS_OK;)
        (void)apply_meta_row(cache, &row);
    /* The counts can only be read after the databases have their new ids, so the rows are read
     * twice. */
    replace_by_empty_databases(cache);
    watch_notify_database(cache->signals.watches, EVERY_DATABASE, NULL, NULL);
    cache->next_id = cache->applied_next_id;
    for (struct bytes rest = rows; rows_next(&rest, &row) == ROWS_OK;)
        (void)apply_meta_row(cache, &row);
    reset_to_applied_counts(cache);
    CACHE_FOR_EACH(database, cache)
        mark_keyspace_incomplete(database->keyspace);
}

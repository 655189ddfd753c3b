/* A savepoint divides the open entry into the changes of earlier requests and those of one task.
 *
 * The changes of a task are undone by dropping its objects (L7), so the earlier changes must first
 * be applied, as a log entry of their own. Few runs are undone, and an entry for each task would be
 * expensive. So the open entry is divided only when this is necessary:
 *
 *     open_from         savepoint.from            tail
 *         | earlier changes   | changes of the task |
 *
 * The rows of an entry are made from the objects when the entry closes. If the task changes an
 * object with an earlier change, that state would be lost. So the rows of the earlier change are
 * saved first, and the object moves to a new ring slot after the savepoint. */
#include "data/keyspace/cache_describe.h"
#include "data/keyspace/cache_internal.h"
#include "data/keyspace/catalog.h"

/* The state of an object at the savepoint, which its saved rows describe. */
struct saved_object {
    uint64_t position; /* the new ring slot of the object */
    uint64_t size;     /* cache_counted_size */
    int64_t due_ms;    /* cache_earliest_expiry_ms */
    bool is_present, has_expiry;
};

bool cache_may_set_savepoint(const struct object_cache *cache)
{
    return !cache->map_changed && !catalog_has_changes(cache->catalog);
}

void cache_set_savepoint(struct object_cache *cache)
{
    ASSERT(cache->is_open && cache_may_set_savepoint(cache));
    struct cache_savepoint *savepoint = &cache->savepoint;
    savepoint->from = cache->tail;
    savepoint->rows_size = cache->open_rows.size;
    savepoint->open_size = cache->open_size;
    savepoint->changes_size = cache_descriptions_size(cache);
    CACHE_FOR_EACH(database, cache)
        database->at_savepoint = keyspace_counts(database->keyspace);
}

static void clear_buffer(struct buf *buffer)
{
    if (buffer->capacity > CACHE_GARBAGE_SIZE)
        buf_free(buffer);
    buf_clear(buffer);
}

void cache_clear_savepoint(struct object_cache *cache)
{
    struct cache_savepoint *savepoint = &cache->savepoint;
    savepoint->from = 0;
    savepoint->rows_size = 0;
    if (savepoint->objects.size == 0)
        return;
    clear_buffer(&savepoint->objects);
    clear_buffer(&savepoint->rows);
    clear_buffer(&savepoint->key_rows);
}

bool cache_has_earlier_changes(const struct object_cache *cache)
{
    return cache->savepoint.from > cache->open_from || cache->savepoint.rows_size > 0;
}

/* Pipelined commands on one paged value save its rows again and again. They are written to the open
 * entry first, where they replace those of the previous savepoint. Such rows are before the present
 * savepoint, so they belong to the earlier changes if the entry is divided. */
static void save_page_rows(struct object_cache *cache, struct paged *paged)
{
    size_t before = cache->open_rows.size;
    paged_save_changes(paged, cache->open_index, &cache->open_rows);
    if (cache->open_rows.size > before)
        buf_append(&cache->savepoint.rows,
                   bytes_of(cache->open_rows.data + before, cache->open_rows.size - before));
}

/* Encoding element rows changes the value: it gets an object id, and its chunks count as written.
 * So these rows are also added to the open entry, which needs them if it is never divided. */
static void save_rows(struct object_cache *cache, struct cache_slot *slot)
{
    struct cache_savepoint *savepoint = &cache->savepoint;
    struct paged *paged = cache_paged_of(slot->object);
    if (paged != NULL)
        save_page_rows(cache, paged);
    size_t before = savepoint->rows.size;
    cache_append_element_rows(cache, slot, &savepoint->rows);
    if (savepoint->rows.size > before)
        buf_append(&cache->open_rows,
                   bytes_of(savepoint->rows.data + before, savepoint->rows.size - before));
    cache_append_expiry_rows(slot, &savepoint->rows);
    cache_append_key_row(slot, &savepoint->key_rows);
}

void cache_save_earlier_change(struct object_cache *cache, struct object *object)
{
    ASSERT(cache_is_in_open_entry(cache, object) &&
           cache_ring_position(cache, object) < cache->savepoint.from);
    struct cache_slot *slot = &cache->ring[object->unapplied_at & cache->ring_mask];
    const struct saved_object saved = {.position = cache->tail,
                                       .size = cache_measure_object(cache, object),
                                       .due_ms = cache_earliest_expiry_ms(object),
                                       .is_present = object_is_present(object),
                                       .has_expiry =
                                           object_is_present(object) && object->has_expire};
    save_rows(cache, slot);
    buf_append(&cache->savepoint.objects, bytes_of(&saved, sizeof(saved)));
    cache_append_slot(cache, *slot);
}

/* The saved rows become part of the log, so the slots now describe the changes since then. */
static void count_saved_objects_as_logged(struct object_cache *cache)
{
    const struct buf *objects = &cache->savepoint.objects;
    for (size_t at = 0; at < objects->size; at += sizeof(struct saved_object)) {
        struct saved_object saved;
        memcpy(&saved, objects->data + at, sizeof(saved));
        struct cache_slot *slot = &cache->ring[saved.position & cache->ring_mask];
        cache_record_size(cache, slot, saved.size, saved.has_expiry);
        slot->had_expiry = saved.has_expiry;
        slot->logged_size = saved.size;
        slot->logged_due_ms = saved.is_present ? saved.due_ms : 0;
        slot->object->is_logged = saved.is_present;
    }
}

/* The first call sets the counts of the savepoint, and the second one returns to the present. */
static void swap_counts(struct object_cache *cache)
{
    CACHE_FOR_EACH(database, cache) {
        struct keyspace *keyspace = database->keyspace;
        const struct cache_counts other = database->at_savepoint;
        database->at_savepoint = keyspace_counts(keyspace);
        keyspace->keys = other.keys;
        keyspace->expiring = other.expiring;
        keyspace->counts_changed |= other.have_changed;
    }
}

/* Closes the entry as it was at the savepoint. Afterwards, open_rows has the rows of the task. */
static void close_entry_at_savepoint(struct object_cache *cache, struct buf *rows)
{
    struct cache_savepoint *savepoint = &cache->savepoint;
    struct buf later = {0};
    if (cache->open_rows.size > savepoint->rows_size)
        buf_append(&later, bytes_of(cache->open_rows.data + savepoint->rows_size,
                                    cache->open_rows.size - savepoint->rows_size));
    if (cache->pages->edit != NULL) /* A page fault suspends the task inside its edit. */
        edit_note_removed_rows(cache->pages->edit, savepoint->rows_size);
    cache->open_rows.size = savepoint->rows_size;
    buf_append(&cache->open_rows, buf_bytes(&savepoint->rows));
    uint64_t tail = cache->tail;
    cache->tail = savepoint->from;
    swap_counts(cache);
    cache_close_entry(cache, rows);
    buf_append(rows, buf_bytes(&savepoint->key_rows));
    swap_counts(cache);
    cache->tail = tail;
    buf_free(&cache->open_rows);
    cache->open_rows = later;
}

void cache_close_earlier_changes(struct object_cache *cache, struct buf *rows)
{
    ASSERT(cache->is_open && cache->savepoint.from >= cache->open_from &&
           cache_may_set_savepoint(cache));
    count_saved_objects_as_logged(cache);
    close_entry_at_savepoint(cache, rows);
    cache->is_open = true;
    cache->open_index++;
    cache->open_size -= cache->savepoint.open_size;
    for (uint64_t at = cache->open_from; at < cache->tail; at++)
        cache->ring[at & cache->ring_mask].index = cache->open_index;
    CACHE_FOR_EACH(database, cache)
        database->keyspace->counts_changed &= cache->tail > cache->open_from;
    cache_clear_savepoint(cache);
}
